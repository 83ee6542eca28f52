//go:build e2e

package harness

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Tests change an engine with the docker command, as users do. They read from it through its API, because a docker
// process costs much more processor time than an API request.

// UnixClient returns an HTTP client for a unix socket.
func UnixClient(socket string) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return &http.Client{Timeout: waittest.Timeout, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
}

// getJSON requests a path from a unix socket and decodes the response into the last argument, unless that is nil.
func getJSON(socket, path string, into any) error {
	r, err := UnixClient(socket).Get("http://socket" + path)
	if err != nil {
		return err
	}
	defer func() { _ = r.Body.Close() }()
	if r.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(r.Body)
		return fmt.Errorf("%s: %s %s", path, r.Status, bytes.TrimSpace(reason))
	}
	if into == nil {
		return nil
	}
	return json.NewDecoder(r.Body).Decode(into)
}

// Get queries the engine's API.
func (e *Engine) Get(path string, into any) error { return getJSON(e.Socket(), path, into) }

// inspected has the fields of docker inspect that tests use.
type inspected struct {
	State struct {
		Pid       int
		StartedAt time.Time
	}
	NetworkSettings struct {
		Networks map[string]struct{ IPAddress, GlobalIPv6Address, MacAddress, Gateway string }
	}
}

func (e *Engine) tryInspect(container string) (inspected, error) {
	var c inspected
	err := e.Get("/containers/"+container+"/json", &c)
	return c, err
}

func (e *Engine) Inspect(tb testing.TB, container string) inspected {
	tb.Helper()
	c, err := e.tryInspect(container)
	if err != nil {
		tb.Fatalf("%s: %v", e.Name, err)
	}
	return c
}

// ContainerPID returns the ID of a container's first process inside the machine.
func (e *Engine) ContainerPID(tb testing.TB, container string) string {
	tb.Helper()
	return strconv.Itoa(e.Inspect(tb, container).State.Pid)
}

// addressesOn returns the container's addresses on a network, IPv4 first.
func (c inspected) addressesOn(network string) []string {
	n := c.NetworkSettings.Networks[network]
	return strings.Fields(n.IPAddress + " " + n.GlobalIPv6Address)
}

// running returns the IDs of the running containers that match a filter of docker ps, such as "network" and its name.
func (e *Engine) running(filter, value string) ([]string, error) {
	var list []struct{ ID string }
	err := e.Get("/containers/json?filters="+url.QueryEscape(fmt.Sprintf(`{%q:[%q]}`, filter, value)), &list)
	var ids []string
	for _, c := range list {
		ids = append(ids, c.ID)
	}
	return ids, err
}

// mustRunning returns the IDs of the running containers that match a filter, and fails the test on an error.
func (e *Engine) mustRunning(tb testing.TB, filter, value string) []string {
	tb.Helper()
	ids, err := e.running(filter, value)
	if err != nil {
		tb.Fatalf("%s: %v", e.Name, err)
	}
	return ids
}

// Address returns a container's address on a network.
func (e *Engine) Address(tb testing.TB, container, network string) string {
	tb.Helper()
	return e.Inspect(tb, container).NetworkSettings.Networks[network].IPAddress
}

// Addresses returns a container's addresses on a network.
func (e *Engine) Addresses(tb testing.TB, container, network string) []string {
	tb.Helper()
	return e.Inspect(tb, container).addressesOn(network)
}

// Place is a container's IP address, MAC address and gateway on one network.
type Place struct{ IPAddress, MacAddress, Gateway string }

// PlaceOf returns a container's IP address, MAC address and gateway on a network, from docker inspect.
func (e *Engine) PlaceOf(tb testing.TB, container, network string) Place {
	tb.Helper()
	n := e.Inspect(tb, container).NetworkSettings.Networks[network]
	if n.IPAddress == "" {
		tb.Fatalf("%s has no address on %s: %+v", container, network, n)
	}
	return Place{n.IPAddress, n.MacAddress, n.Gateway}
}

// NetworkID returns a network's ID. Given a name, the weft command would look it up in the wrong engine.
func (e *Engine) NetworkID(tb testing.TB, name string) string {
	tb.Helper()
	return e.Must(tb, "network", "inspect", "-f", "{{.Id}}", name)
}
