package servetest

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"testing"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// World is a host with the real plugin and containers. The engine's socket is a fake: it names the containers that the
// test made.
type World struct {
	*Plugin
	Host         *netnstest.NS
	Outside      *netnstest.NS                // Outside is a LAN device at 192.0.2.9, behind the host's interface lan0.
	NS           map[string]*netnstest.NS     // NS has the namespaces by container name, and Outside as "outside".
	PIDs         map[string]int               // PIDs is keyed by container ID.
	Containers   map[string]*engine.Container // Containers is keyed by name.
	EngineSocket string
	NetworkNames sync.Map // NetworkNames has the networks that the fake engine lists, by ID.

	t *testing.T
}

// NewWorldWithoutPlugin returns a host that has only the fake engine.
func NewWorldWithoutPlugin(t *testing.T, host *netnstest.NS) *World {
	t.Helper()
	w := &World{t: t, Host: host, NS: map[string]*netnstest.NS{}, PIDs: map[string]int{}, Containers: map[string]*engine.Container{}}
	w.fakeEngine()
	return w
}

// NewWorld switches the calling goroutine to the network namespace of a new host, and starts the plugin there.
func NewWorld(t *testing.T) *World {
	t.Helper()
	w := NewWorldWithoutPlugin(t, netnstest.Enter(t))
	w.Outside = netnstest.New(t)
	w.Host.Exec("sh", "-ec", `ip link add lan0 type veth peer name lan1; ip addr add 192.0.2.1/24 dev lan0; ip link set lan0 up
		ip link add alt0 address 02:00:00:00:00:01 type veth peer name alt1; ip addr add 198.51.100.1/24 dev alt0; ip link set alt0 up
		sysctl -qw net.ipv4.conf.alt0.rp_filter=1`)
	netnstest.FilterBridges(t, false)
	w.NS["outside"] = w.Outside
	w.Outside.Take("lan1", "eth0", netip.MustParsePrefix("192.0.2.9/24"))
	w.Outside.Take("alt1", "eth1", netip.MustParsePrefix("198.51.100.9/24"))
	w.Host.Exec("ip", "route", "add", "default", "via", "192.0.2.9")
	w.Plugin = StartHere(t)
	return w
}

// fakeEngine serves the Docker API requests that internal/engine makes.
func (w *World) fakeEngine() {
	w.t.Helper()
	w.EngineSocket = w.t.TempDir() + "/engine.sock"
	l, err := net.Listen("unix", w.EngineSocket)
	if err != nil {
		w.t.Fatal(err)
	}
	mux := http.NewServeMux()
	answer := func(path string, f func(r *http.Request) any) {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(f(r)) })
	}
	answer("/version", func(*http.Request) any { return map[string]string{"Version": "28.5.2"} })
	answer("/networks", func(*http.Request) any {
		list := []any{}
		for id, name := range w.NetworkNames.Range {
			list = append(list, map[string]any{"Id": id, "Name": name})
		}
		return list
	})
	answer("/containers/{id}/json", func(r *http.Request) any {
		return map[string]any{"State": map[string]int{"Pid": w.PIDs[r.PathValue("id")]}}
	})
	answer("/containers/json", func(*http.Request) any {
		list := []any{}
		for _, c := range w.Containers {
			networks := map[string]any{}
			for _, e := range c.Endpoints {
				networks[e.NetworkName] = map[string]string{
					"NetworkID": e.Network, "EndpointID": e.ID, "IPAddress": text(e.IPv4), "GlobalIPv6Address": text(e.IPv6),
				}
			}
			list = append(list, map[string]any{
				"Id": c.ID, "Names": []string{"/" + c.Name}, "State": c.State.Status,
				"Labels": map[string]string{"com.docker.compose.service": c.Service}, "NetworkSettings": map[string]any{"Networks": networks},
			})
		}
		return list
	})
	srv := &httptest.Server{Listener: l, Config: &http.Server{Handler: mux}}
	srv.Start()
	w.t.Cleanup(srv.Close)
}

func text(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}

// Network creates a network with the subnets 10.n.0.0/24 and fd00:n::/64. options is JSON.
func (w *World) Network(name string, n int, options string) {
	w.t.Helper()
	w.Must(w.t, "NetworkDriver.CreateNetwork", fmt.Sprintf(`{"NetworkID":%q,"Options":{%s},`+
		`"IPv4Data":[{"AddressSpace":"l","Pool":"10.%d.0.0/24","Gateway":"10.%[3]d.0.1/24"}],`+
		`"IPv6Data":[{"AddressSpace":"l","Pool":"fd00:%[3]d::/64","Gateway":"fd00:%[3]d::1/64"}]}`, HexID(name), options, n))
}

// HexID returns the ID of the network, container or endpoint with this name.
func HexID(name string) string { return fmt.Sprintf("%x%064d", name, 0)[:64] }

// Connect does what the engine does to connect a container, which it creates if needed.
func (w *World) Connect(name, network string, address string, options string) {
	w.t.Helper()
	c := w.Containers[name]
	if c == nil {
		c = &engine.Container{ID: HexID(name), Name: name, State: engine.ContainerState{Status: "running"}}
		w.Containers[name], w.NS[name] = c, netnstest.New(w.t)
		w.PIDs[c.ID] = w.NS[name].Start("sleep", "600").Process.Pid
	}
	addr := netip.MustParsePrefix(address + "/24")
	b := addr.Addr().As4()
	addr6 := netip.MustParsePrefix(fmt.Sprintf("fd00:%d::%d/64", b[1], b[3]))
	ep := HexID(name[:2] + network)
	w.Must(w.t, "NetworkDriver.CreateEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q,"AddressIPv6":%q},"Options":{%s}}`,
		HexID(network), ep, addr, addr6, options))
	join := w.Must(w.t, "NetworkDriver.Join", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"SandboxKey":"/x/%s","Options":{}}`, HexID(network), ep, name))
	link, _ := join["InterfaceName"].(map[string]any)
	w.NS[name].Take(fmt.Sprint(link["SrcName"]), fmt.Sprintf("eth%d", len(c.Endpoints)), addr, addr6)
	if gw, err := netip.ParseAddr(fmt.Sprint(join["Gateway"])); err == nil && len(c.Endpoints) == 0 {
		w.NS[name].Gateway(gw)
	}
	c.Endpoints = append(c.Endpoints, engine.Endpoint{ID: ep, Network: HexID(network), NetworkName: network, IPv4: addr.Addr(), IPv6: addr6.Addr()})
	w.Must(w.t, "NetworkDriver.ProgramExternalConnectivity", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Options":{%s}}`, HexID(network), ep, options))
}

// Sh runs commands in a container, or on the host.
func (w *World) Sh(name, commands string) {
	w.t.Helper()
	ns := w.Host
	if name != "host" {
		ns = w.NS[name]
	}
	ns.Exec("sh", "-ec", commands)
}
