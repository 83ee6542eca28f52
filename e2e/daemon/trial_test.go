//go:build e2e

package daemon

import (
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestSelfTestReportsLossAndCleansUp checks that `weft test` finds a container on another host, sends full-sized
// packets, reports losses, and leaves nothing behind.
func TestSelfTestReportsLossAndCleansUp(t *testing.T) {
	t.Parallel()
	lan := netnstest.Enter(t)
	lan.Exec("sh", "-ec", "ip link add br0 type bridge; ip link set br0 up")
	var hosts []*clusterHost
	const net = `{"NetworkID":"` + secretNet + `","Options":{"com.docker.network.generic":{"mode":"overlay","vni":"77"}},` +
		`"IPv4Data":[{"AddressSpace":"weft-local","Pool":"10.77.0.0/16"}],"IPv6Data":[{"AddressSpace":"weft-local","Pool":"fd00:77::/64"}]}`
	for n := 1; n <= 2; n++ {
		h := &clusterHost{t: t, n: n, ns: netnstest.New(t)}
		lan.Exec("sh", "-ec", fmt.Sprintf("ip link add h%[1]d type veth peer name p%[1]d; ip link set h%[1]d master br0 up", n))
		h.ns.Take(fmt.Sprintf("p%d", n), "eth0", netip.MustParsePrefix(fmt.Sprintf("192.0.2.%d/24", n)))
		dir := t.TempDir()
		cmd := servetest.ServeCommand(dir, "--underlay", "eth0")
		cmd.Env = servetest.Env(testToken("192.0.2.1,192.0.2.2"))
		h.ns.Do(func() { h.Plugin = servetest.StartCommand(t, dir, cmd) })
		h.Must(t, "IpamDriver.RequestPool", fmt.Sprintf(`{"AddressSpace":"weft-local","Pool":"10.77.0.0/16","SubPool":"10.77.%d.0/24"}`, n))
		h.Must(t, "IpamDriver.RequestPool", fmt.Sprintf(`{"AddressSpace":"weft-local","Pool":"fd00:77::/64","SubPool":"fd00:77::%d:0/112","V6":true}`, n))
		h.Must(t, "NetworkDriver.CreateNetwork", net)
		hosts = append(hosts, h)
	}
	one, two := hosts[0], hosts[1]
	links := func() string { return one.ns.Exec("sh", "-ec", "ip -br link | cut -d ' ' -f 1") }
	before := links()
	// The restart check comes first: if the plugin is killed while it deletes an endpoint, it finishes the deletion
	// only a minute later.
	one.survives(t)
	to4, to6 := netip.MustParsePrefix("10.77.2.9/16"), netip.MustParsePrefix("fd00:77::2:9/64")
	id := strings.Repeat("2b", 32)
	two.Must(t, "NetworkDriver.CreateEndpoint",
		fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q,"AddressIPv6":%q}}`, secretNet, id, to4, to6))
	m := two.Must(t, "NetworkDriver.Join", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"SandboxKey":"/x"}`, secretNet, id))
	link := m["InterfaceName"].(map[string]any)["SrcName"].(string)
	container := netnstest.New(t)
	two.ns.Do(func() { container.Take(link, "eth0", to4, to6) })
	waittest.Until(t, "host 1 hears of the container", func() bool {
		return hasNeighbors(one.ns, to4.Addr(), to6.Addr())
	})
	try := func(words ...string) (out string, code int) {
		code, out, errs := one.Weft(t, append([]string{"test"}, words...)...)
		return out + errs, code
	}
	out, code := try()
	if code != 0 || strings.Count(out, to4.Addr().String()+" ") != 2 || strings.Count(out, to6.Addr().String()+" ") != 2 || !strings.Contains(out, " 1450 ") {
		t.Errorf("exit %d\n%s", code, out)
	}
	lan.Exec("nft", "add table bridge x; add chain bridge x y {type filter hook forward priority 0;}; add rule bridge x y meta length > 1400 drop")
	if out, code := try(secretNet[:12]); code != 1 || !strings.Contains(out, " silent") {
		t.Errorf("a small underlay: exit %d\n%s", code, out)
	}
	if _, code := try("nothing"); code != 2 {
		t.Errorf("no such network: exit %d", code)
	}
	waittest.For(t, "links are deleted in the background", func() error {
		if after := links(); after != before {
			return fmt.Errorf("left behind: %s\nbefore: %s", after, before)
		}
		return nil
	})
	if h := statusOf(t, one.Plugin); len(h.Endpoints) > 0 || h.Pools[0].Used > 1 ||
		slices.ContainsFunc(h.Drift.Repaired, func(l string) bool { return strings.Contains(l, "wfv") }) {
		t.Errorf("left behind: %+v %+v %+v", h.Endpoints, h.Pools, h.Drift)
	}
}

// survives checks that a temporary endpoint of `weft test` is removed even if the plugin restarts meanwhile.
func (h *clusterHost) survives(t *testing.T) {
	t.Helper()
	var made struct{ Endpoint string }
	post := func(req map[string]any, into any) {
		t.Helper()
		if err := admin.Post(t.Context(), h.AdminSocket(), admin.PathTrial, req, into); err != nil {
			t.Fatal(err)
		}
	}
	post(map[string]any{"Network": secretNet}, &made)
	args := h.Args
	h.Kill()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = h.Env
	h.ns.Do(func() { h.Plugin = servetest.StartCommand(t, h.StateDir, cmd) })
	// This call returns once the restarted plugin serves.
	h.Must(t, "NetworkDriver.EndpointOperInfo", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q}`, secretNet, made.Endpoint))
	if n := len(statusOf(t, h.Plugin).Endpoints); n != 1 {
		t.Errorf("%d endpoints after the restart, want 1", n)
	}
	post(map[string]any{"Endpoint": made.Endpoint, "End": true}, &struct{}{})
}
