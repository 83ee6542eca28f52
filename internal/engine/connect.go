package engine

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// firstAPIConnectingMAC is the first API version in which a connect takes a MAC address. Earlier ones ignore it.
const firstAPIConnectingMAC = 54

// ConnectKeepsMAC reports whether [Client.Connect] can set a FixedMAC. Docker 25 to 28 and early releases of 29 cannot.
//
// Upstream: Docker 28.5.2 (not 29.6.0): daemon/container_operations.go, ConnectToNetwork.
func (c Client) ConnectKeepsMAC(ctx context.Context) (bool, error) {
	e := c.openSlow(newestAPI)
	defer e.client.CloseIdleConnections()
	var v struct{ APIVersion string }
	err := e.get(ctx, "/version", &v)
	minor, _ := strconv.Atoi(strings.TrimPrefix(v.APIVersion, "1.")) // An unknown version counts as an old one.
	return minor >= firstAPIConnectingMAC, err
}

// Connect connects a container, running or not, to the network e.NetworkName with all of the user's settings in e.
func (c Client) Connect(ctx context.Context, container string, e Endpoint) error {
	client := c.openSlow(firstAPIConnectingMAC).client
	defer client.CloseIdleConnections()
	path, body := e.connectRequest(container)
	_, err := call(ctx, client, http.MethodPost, path, body)
	return err
}

// Start starts a container. One that runs already is no error.
func (c Client) Start(ctx context.Context, container string) error {
	client := c.openSlow(newestAPI).client
	defer client.CloseIdleConnections()
	_, err := call(ctx, client, http.MethodPost, "/containers/"+url.PathEscape(container)+"/start", nil)
	return err
}

func (e Endpoint) connectRequest(container string) (path string, body []byte) {
	settings := struct {
		IPAMConfig     FixedAddresses    `json:",omitzero"`
		MacAddress     string            `json:",omitempty"`
		Aliases, Links []string          `json:",omitempty"`
		DriverOpts     map[string]string `json:",omitempty"`
		GwPriority     int               `json:",omitempty"`
	}{e.IPAMConfig, e.FixedMAC, e.Aliases, e.Links, e.DriverOpts, e.GwPriority}
	body, _ = json.Marshal(map[string]any{"Container": container, "EndpointConfig": settings}) // Strings and numbers cannot fail.
	return "/networks/" + url.PathEscape(e.NetworkName) + "/connect", body
}

// ConnectCommand returns the command that does the same as [Client.Connect]. That is curl for a fixed MAC address, for
// which docker network connect has no flag (20.10 to 29).
//
// Upstream: Docker CLI 28.2.2: cli/command/network/connect.go, newConnectCommand.
func (e Endpoint) ConnectCommand(socket, container string) (program string, args []string) {
	if e.FixedMAC == "" {
		return "docker", e.ConnectArgs(container)
	}
	path, body := e.connectRequest(container)
	return "curl", []string{"-fsS", "--unix-socket", socket, "-H", "Content-Type:application/json", "-d", string(body), "http://localhost" + path}
}

// ConnectArgs returns the arguments of docker that connect a container with all of the settings but FixedMAC.
func (e Endpoint) ConnectArgs(container string) []string {
	args := []string{"network", "connect"}
	add := func(flag string, values ...string) {
		for _, value := range values {
			if value != "" {
				args = append(args, flag, csvField(value))
			}
		}
	}
	add("--ip", e.IPAMConfig.IPv4Address)
	add("--ip6", e.IPAMConfig.IPv6Address)
	add("--link-local-ip", e.IPAMConfig.LinkLocalIPs...)
	add("--link", e.Links...)
	add("--alias", e.Aliases...)
	for _, key := range slices.Sorted(maps.Keys(e.DriverOpts)) {
		add("--driver-opt", key+"="+e.DriverOpts[key])
	}
	if e.GwPriority != 0 {
		add("--gw-priority", strconv.Itoa(e.GwPriority))
	}
	return append(args, e.NetworkName, container)
}

// csvField quotes the value of a flag that Docker's client splits at commas.
func csvField(value string) string {
	if !strings.ContainsAny(value, ",\"\n") {
		return value
	}
	return `"` + strings.ReplaceAll(value, `"`, `""`) + `"`
}
