package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/netnstest"
	"github.com/weftnet/weft/internal/overview"
)

// explained is a host with the real plugin and containers. The engine's socket is a fake: it names the
// containers that the test made.
type explained struct {
	*process
	t          *testing.T
	host       *netnstest.NS
	outside    *netnstest.NS // 192.0.2.9, on the host's interface lan0
	ns         map[string]*netnstest.NS
	pids       map[string]int
	containers map[string]*engine.Container
	socket     string
	last       *overview.Host // the status to serve once the plugin has stopped
}

func newExplained(t *testing.T) *explained {
	t.Helper()
	x := &explained{t: t, host: netnstest.Enter(t), outside: netnstest.New(t), ns: map[string]*netnstest.NS{}, pids: map[string]int{}, containers: map[string]*engine.Container{}}
	x.host.Exec("sh", "-ec", `ip link add lan0 type veth peer name lan1; ip addr add 192.0.2.1/24 dev lan0; ip link set lan0 up
		ip link add alt0 address 02:00:00:00:00:01 type veth peer name alt1; ip addr add 198.51.100.1/24 dev alt0; ip link set alt0 up
		sysctl -qw net.ipv4.conf.alt0.rp_filter=1 net.bridge.bridge-nf-call-iptables=0`)
	x.ns["outside"] = x.outside
	x.outside.Take("lan1", "eth0", netip.MustParsePrefix("192.0.2.9/24"))
	x.outside.Take("alt1", "eth1", netip.MustParsePrefix("198.51.100.9/24"))
	x.host.Exec("ip", "route", "add", "default", "via", "192.0.2.9")
	x.process = serveIn(t)
	x.fakeEngine()
	return x
}

// fakeEngine answers the calls of internal/engine.
func (x *explained) fakeEngine() {
	x.t.Helper()
	x.socket = x.t.TempDir() + "/engine.sock"
	l, err := net.Listen("unix", x.socket)
	if err != nil {
		x.t.Fatal(err)
	}
	mux := http.NewServeMux()
	answer := func(path string, f func(r *http.Request) any) {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(f(r)) })
	}
	answer("/version", func(*http.Request) any { return map[string]string{"Version": "28.5.2"} })
	answer("/networks", func(*http.Request) any { return []any{} })
	answer("/containers/{id}/json", func(r *http.Request) any {
		return map[string]any{"State": map[string]int{"Pid": x.pids[r.PathValue("id")]}}
	})
	answer("/containers/json", func(*http.Request) any {
		list := []any{}
		for _, c := range x.containers {
			networks := map[string]any{}
			for _, e := range c.Endpoints {
				networks[e.NetworkName] = map[string]string{"NetworkID": e.Network, "EndpointID": e.ID, "IPAddress": text(e.IPv4), "GlobalIPv6Address": text(e.IPv6)}
			}
			list = append(list, map[string]any{"Id": c.ID, "Names": []string{"/" + c.Name}, "State": c.State, "Labels": map[string]string{"com.docker.compose.service": c.Service}, "NetworkSettings": map[string]any{"Networks": networks}})
		}
		return list
	})
	srv := httptest.NewUnstartedServer(mux)
	srv.Listener = l
	srv.Start()
	x.t.Cleanup(srv.Close)
}

func text(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}

// network creates a network with the subnets 10.n.0.0/24 and fd00:n::/64. options is JSON.
func (x *explained) network(name string, n int, options string) {
	x.t.Helper()
	x.must(x.t, "NetworkDriver.CreateNetwork", fmt.Sprintf(`{"NetworkID":%q,"Options":{%s},"IPv4Data":[{"AddressSpace":"l","Pool":"10.%d.0.0/24","Gateway":"10.%[3]d.0.1/24"}],`+
		`"IPv6Data":[{"AddressSpace":"l","Pool":"fd00:%[3]d::/64","Gateway":"fd00:%[3]d::1/64"}]}`, hexID(name), options, n))
}

func hexID(name string) string { return fmt.Sprintf("%x%064d", name, 0)[:64] }

// connect does what the engine does to connect a container, which it creates if needed.
func (x *explained) connect(name, network string, address string, options string) {
	x.t.Helper()
	c := x.containers[name]
	if c == nil {
		c = &engine.Container{ID: hexID(name), Name: name, State: "running"}
		x.containers[name], x.ns[name] = c, netnstest.New(x.t)
		x.pids[c.ID] = x.ns[name].Start("sleep", "600").Process.Pid
	}
	addr := netip.MustParsePrefix(address + "/24")
	b := addr.Addr().As4()
	addr6 := netip.MustParsePrefix(fmt.Sprintf("fd00:%d::%d/64", b[1], b[3]))
	ep := hexID(name[:2] + network)
	x.must(x.t, "NetworkDriver.CreateEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q,"AddressIPv6":%q},"Options":{%s}}`, hexID(network), ep, addr, addr6, options))
	join := x.must(x.t, "NetworkDriver.Join", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"SandboxKey":"/x","Options":{}}`, hexID(network), ep))
	link, _ := join["InterfaceName"].(map[string]any)
	x.ns[name].Take(fmt.Sprint(link["SrcName"]), fmt.Sprintf("eth%d", len(c.Endpoints)), addr, addr6)
	if gw, err := netip.ParseAddr(fmt.Sprint(join["Gateway"])); err == nil && len(c.Endpoints) == 0 {
		x.ns[name].Gateway(gw)
	}
	c.Endpoints = append(c.Endpoints, engine.Endpoint{ID: ep, Network: hexID(network), NetworkName: network, IPv4: addr.Addr(), IPv6: addr6.Addr()})
	x.must(x.t, "NetworkDriver.ProgramExternalConnectivity", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Options":{%s}}`, hexID(network), ep, options))
}

// listen makes a container listen on a TCP address, or on a UDP address with "udp ADDRESS".
func (x *explained) listen(name, at string) {
	x.t.Helper()
	var l io.Closer
	x.ns[name].Do(func() {
		var err error
		if udp, ok := strings.CutPrefix(at, "udp "); ok {
			l, err = net.ListenPacket("udp4", udp)
		} else {
			l, err = net.Listen("tcp4", at)
		}
		if err != nil {
			x.t.Fatal(err)
		}
	})
	x.t.Cleanup(func() { _ = l.Close() })
}

// explain runs the command on the host.
func (x *explained) explain(words ...string) (string, int) {
	x.t.Helper()
	return x.command(append([]string{"explain"}, words...)...)
}

func (x *explained) command(words ...string) (string, int) {
	x.t.Helper()
	var out bytes.Buffer
	code := run(x.t.Context(), append(words, "--state", x.dir), program{out: &out, err: &out, env: func(name string) string {
		if name == "DOCKER_HOST" {
			return "unix://" + x.socket
		}
		return ""
	}})
	return out.String(), code
}

// sh runs commands in a container, or on the host.
func (x *explained) sh(name, commands string) {
	x.t.Helper()
	ns := x.host
	switch name {
	case "host":
	default:
		ns = x.ns[name]
	}
	ns.Exec("sh", "-ec", commands)
}

// freeze ends the plugin, which would repair what the test breaks. Its last status is served instead.
func (x *explained) freeze() {
	x.t.Helper()
	socket := filepath.Join(x.dir, adminSocket)
	last := x.status(x.t)
	_ = x.Process.Kill()
	<-x.ended
	if err := os.Remove(socket); err != nil {
		x.t.Fatal(err)
	}
	l, err := net.Listen("unix", socket)
	if err != nil {
		x.t.Fatal(err)
	}
	x.last = &last
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(x.last) }))
	srv.Listener = l
	srv.Start()
	x.t.Cleanup(srv.Close)
}
