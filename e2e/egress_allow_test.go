//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
)

// sandboxExample has the checks for examples/agent-sandbox.yaml. The client's machine is the internet: a web
// server at two addresses.
func sandboxExample() example {
	const site, other = "93.184.215.14", "93.184.215.15"
	fetch := func(container, url string) func(w *parity.World) string {
		return func(w *parity.World) string {
			out, err := harness.Output(w.At(container, harness.Suite.Probe, "get", url))
			if err != nil {
				return err.Error()
			}
			return strings.TrimSpace(out)
		}
	}
	return example{
		before: func(w *parity.World) {
			if mayWithholdDNS() {
				if _, err := w.Engine.AsUser(harness.Suite.Weft, "set", dnsRouteSetting+"=true"); err != nil {
					w.Fatal(err)
				}
			}
			c := w.Engine.LAN.Client
			w.Engine.Net(w, "ip", "route", "add", "93.184.215.0/24", "via", harness.Client4)
			for _, a := range []string{site, other} {
				c.Net(w, "ip", "addr", "add", a, "dev", "lo")
			}
			servers := c.InNet(harness.Suite.Probe, "site", site, other)
			if err := servers.Start(); err != nil {
				w.Fatal(err)
			}
			w.Cleanup(func() { harness.KillProcess(servers) })
			siteDNS(w, w.Engine, "--address=/api.github.com/"+site, "--address=/pythonhosted.org/"+site, "--address=/other.example/"+other)
		},
		probes: []parity.Probe{
			{Name: "an allowed name", Run: fetch("agent", "https://api.github.com/"), Want: "api.github.com at " + site},
			{Name: "a name below, by HTTP", Run: fetch("agent", "http://files.pythonhosted.org/"), Want: "files.pythonhosted.org at " + site},
			{Name: "another name", Run: fetch("agent", "https://other.example/"), Want: "no such name"},
			{Name: "an address", Run: fetch("agent", "http://"+other+"/"), Want: "403"},
			{Name: "the LAN", Run: parity.Dial("agent", "tcp", "client:7000"), Want: "reset"},
			{Name: "the host", Run: parity.Dial("agent", "tcp", "host:22"), Want: "reset"},
			{Name: "published", Run: answered("host", "lo:8084"), Want: "agent"},
			{Name: "without dns:", Run: func(w *parity.World) string {
				w.Engine.Run(w, "plain", "--network", "example_sandbox")
				defer w.Engine.Must(w, "rm", "-f", "plain")
				w.PIDs["plain"] = w.Engine.ContainerPID(w, "plain")
				got := fetch("plain", "http://api.github.com/")(w)
				// Without --dns, name resolution depends on the engine and on whether the host's DNS server has a
				// public address.
				if got == "no DNS" || harness.Suite.Version.Major < 26 && got == "api.github.com at "+site {
					return "as the engine does"
				}
				return got
			}, Want: "as the engine does"},
			{Name: "told", Run: func(w *parity.World) string {
				await(w, func() string { return strings.Join(w.Engine.PluginLog(w), "") }, "refused")
				return "yes"
			}, Want: "yes"},
		},
	}
}

// TestEgressAllowWorksWithOtherNetworksAndPorts has containers on a network with egress_allow that also join other
// networks and publish ports. The client on the LAN has a private address, to which the containers have no route.
//
//tier:older-engines containers query DNS servers themselves
func TestEgressAllowWorksWithOtherNetworksAndPorts(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	client, private := e.LAN.Client, "192.168.77.5"
	client.Net(t, "ip", "addr", "add", private+"/32", "dev", "lan0")
	client.Net(t, "ip", "route", "add", harness.Host4+"/32", "dev", "lan0", "src", private)
	client.Serve(t, "tcp:7000")
	e.Net(t, "ip", "route", "add", private, "via", harness.Client4)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "sandbox", "--subnet", "10.61.0.0/24", "-o", "egress_allow=a.example")
	e.WeftNetwork(t, "back", "--internal")
	e.WeftNetwork(t, "front")
	reaches := func(from, to, wait string) bool {
		t.Helper()
		c, err := e.In(from, "/probe", "dial", "-wait", wait, "tcp", to+":7000")
		if err != nil {
			t.Fatal(err)
		}
		out, err := harness.Output(c)
		return err == nil && !strings.Contains(out, `"err"`)
	}
	closed := func(when string) {
		t.Helper()
		for _, to := range []string{harness.Client4, private} {
			if reaches("agent", to, "0s") {
				t.Errorf("%s, the agent reaches %s", when, to)
			}
		}
	}

	e.Run(t, "agent", "--network", "sandbox", "-p", "8082:80")
	e.Sees(t, client, harness.Host4+":8082", "agent")
	e.Sees(t, client, harness.Host4+":8082", "10.61.0.1")
	closed("alone")
	e.Must(t, "network", "connect", "back", "agent")
	e.Run(t, "db", "--network", "back")
	e.Dials(t, "agent", e.Address(t, "db", "back"), "db")
	e.Sees(t, client, harness.Host4+":8082", "agent")
	closed("with an internal network")
	e.Must(t, "restart", "agent") // After a restart, the engine chooses the order of the networks.
	e.Dials(t, "agent", e.Address(t, "db", "back"), "db")
	e.Sees(t, client, harness.Host4+":8082", "agent")
	closed("restarted")
	e.Must(t, "network", "connect", "front", "agent")
	e.Sees(t, client, harness.Host4+":8082", "agent")
	e.Must(t, "restart", "agent")
	e.Sees(t, client, harness.Host4+":8082", "agent")

	e.Run(t, "web", "--network", "front", "-p", "8083:80")
	if !reaches("web", harness.Client4, harness.Patience()) || !reaches("web", private, harness.Patience()) {
		t.Error("the LAN is closed to all")
	}
	e.Must(t, "network", "connect", "sandbox", "web")
	e.Sees(t, client, harness.Host4+":8083", "web")

	// Docker publishes the same port on its own bridge, whichever network comes first.
	for port, networks := range map[string][]string{"8084": {"bridge", "sandbox"}, "8085": {"sandbox", "bridge"}} {
		name := networks[0] + "-first"
		e.Run(t, name, "--network", networks[0], "-p", port+":80")
		e.Must(t, "network", "connect", networks[1], name)
		e.Sees(t, client, harness.Host4+":"+port, name)
		e.Must(t, "network", "disconnect", "bridge", name)
		e.Sees(t, client, harness.Host4+":"+port, name)
	}
}
