package main

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/doctor"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestBridgeAndMacvlanPublishPortsInUserNamespace(t *testing.T) {
	t.Parallel()
	if !netnstest.InUserNamespace(t) {
		return
	}
	x := newTestHost(t)
	const ports = `"com.docker.network.portmap":[{"Proto":6,"Port":80,"HostPort":%d,"HostPortEnd":%[1]d}]`
	x.Network("blue", 1, "")
	x.Connect("web", "blue", "10.1.0.2", fmt.Sprintf(ports, 8080))
	x.Connect("db", "blue", "10.1.0.3", `"rate_in":"100mbit","rate_out":"100mbit","priority":"3"`)
	x.Network("lan", 5, `"com.docker.network.generic":{"mode":"macvlan","parent":"lan0"}`)
	x.Connect("cam", "lan", "10.5.0.2", fmt.Sprintf(ports, 8081))
	x.Sh("cam", "ip route add 169.254.0.0/16 dev eth0") // the engine would add the route to the host that Join returns
	x.NS["web"].Do(func() {
		l, err := net.Listen("tcp6", "[::]:80")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
	})
	x.listen("web", "0.0.0.0:80")
	x.listen("cam", "0.0.0.0:80")
	for _, c := range []struct {
		from *netnstest.NS
		to   string
	}{
		{x.Outside, "192.0.2.1:8080"}, {x.Host, "127.0.0.1:8080"}, {x.NS["db"], "10.1.0.2:80"}, {x.NS["db"], "[fd00:1::2]:80"},
		{x.Outside, "192.0.2.1:8081"}, {x.Host, "127.0.0.1:8081"},
	} {
		waittest.For(t, "connect to "+c.to, func() (err error) {
			var conn net.Conn
			c.from.Do(func() { conn, err = net.DialTimeout("tcp", c.to, waittest.Timeout) })
			if err != nil {
				return err
			}
			return conn.Close()
		})
	}
	file := filepath.Join(t.TempDir(), "policy")
	if err := os.WriteFile(file, []byte("policy=closed\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, code := x.command("policy", "set", servetest.HexID("blue"), file); code != 0 {
		t.Fatalf("policy set: exit %d\n%s", code, out)
	}
	if out, code := x.explain("db", "web:80"); code != 1 || !strings.Contains(out, "policy") {
		t.Errorf("the policy does not drop the packet: exit %d\n%s", code, out)
	}
	x.Host.Exec("nft", "list", "ruleset")
}

// The test asks the kernel with nft, because older kernels accept writes into packets in every user namespace.
func TestOptionsThatWriteIntoPacketsWorkOrAreRefusedInUserNamespace(t *testing.T) {
	t.Parallel()
	if !netnstest.InUserNamespace(t) {
		return
	}
	x := newTestHost(t)
	_, err := netnstest.New(t).Output("nft", "add table ip t; add chain ip t c; add rule ip t c udp dport set 1")
	refuses := err != nil
	check := func(option, method, body string) {
		t.Helper()
		_, answer := x.Call(t, "NetworkDriver."+method, body)
		told, _ := answer["Err"].(string)
		named := strings.Contains(told, "option "+option+": needs rules that write into packets")
		if named != refuses || !refuses && told != "" {
			t.Errorf("%s with %s: %q; the kernel refuses writes: %t", method, option, told, refuses)
		}
	}
	const network = `{"NetworkID":"n%d","Options":{"com.docker.network.generic":{%s}},"IPv4Data":[{"Pool":"10.%[1]d.0.0/24","Gateway":"10.%[1]d.0.1/24"}]}`
	const endpoint = `{"NetworkID":%q,"EndpointID":"e%d","Interface":{"Address":"10.%[2]d.0.2/24"},"Options":{%s}}`
	check("dscp", "CreateNetwork", fmt.Sprintf(network, 1, `"dscp":"46"`))
	check("publish=all", "CreateNetwork", fmt.Sprintf(network, 2, `"mode":"overlay","vni":"2","egress":"driver","publish":"all"`))
	x.Network("blue", 3, "")
	check("dscp", "CreateEndpoint", fmt.Sprintf(endpoint, servetest.HexID("blue"), 3, `"dscp":"46"`))
	x.Network("wide", 4, `"com.docker.network.generic":{"mode":"overlay","vni":"4"}`)
	check("vip", "CreateEndpoint", fmt.Sprintf(endpoint, servetest.HexID("wide"), 4, `"vip":"10.4.0.9"`))

	_, out, errs := x.Weft(t, "doctor", "--json")
	var d doctor.Document
	if err := json.Unmarshal([]byte(out), &d); err != nil {
		t.Fatalf("%v\n%s%s", err, out, errs)
	}
	explains := slices.ContainsFunc(d.Findings, func(f health.Finding) bool { return f.Code == health.KernelRefuses })
	if explains != refuses {
		t.Errorf("the kernel refuses writes: %t, but doctor says\n%s", refuses, out)
	}
}
