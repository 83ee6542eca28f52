//go:build e2e

package daemon

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestHostsJoinByToken has a host without settings invite a second host, which invites a third. All three exchange
// updates, also after the first restarts. `weft cluster forget` removes a host that has died, which then stays
// out until it joins again.
func TestHostsJoinByToken(t *testing.T) {
	t.Parallel()
	lan := netnstest.Enter(t)
	lan.Exec("sh", "-ec", "ip link add br0 type bridge; ip link set br0 up")
	begin := func(h *clusterHost, env ...string) {
		t.Helper()
		dir := t.TempDir()
		if h.Plugin != nil {
			dir = h.StateDir
		}
		h.Plugin = servetest.StartIn(t, h.ns, dir, env...)
		h.AwaitServing(t)
	}
	token := func(h *clusterHost) string {
		t.Helper()
		code, out, errs := h.Weft(t, "cluster", "token")
		out = strings.TrimSpace(out)
		if code != 0 || !strings.HasPrefix(out, "JOIN=") || !strings.Contains(out, fmt.Sprintf("@192.0.2.%d:7947", h.n)) {
			t.Fatalf("exit code %d, %q %q", code, out, errs)
		}
		return out
	}
	var hosts []*clusterHost
	for n := 1; n <= 3; n++ {
		h := &clusterHost{t: t, n: n, ns: netnstest.New(t)}
		lan.Exec("sh", "-ec", fmt.Sprintf("ip link add h%[1]d type veth peer name p%[1]d; ip link set h%[1]d master br0 up", n))
		h.ns.Take(fmt.Sprintf("p%d", n), "eth0", netip.MustParsePrefix(fmt.Sprintf("192.0.2.%d/24", n)))
		h.ns.Exec("ip", "route", "add", "default", "via", "192.0.2.99")
		if n == 1 {
			begin(h)
		} else {
			begin(h, token(hosts[n-2]))
		}
		h.Must(t, "NetworkDriver.CreateNetwork",
			`{"NetworkID":"`+secretNet+`","Options":{"com.docker.network.generic":{"mode":"overlay","vni":"77"}},"IPv4Data":[{"Pool":"10.77.0.0/16"}]}`)
		hosts = append(hosts, h)
	}
	awaitNewEndpoints(t, "joining", hosts...)
	first := token(hosts[0])
	hosts[0].Stop(t)
	begin(hosts[0])
	awaitNewEndpoints(t, "starting the first one again", hosts...)
	if again := token(hosts[0]); strings.Split(again, "@")[0] != strings.Split(first, "@")[0] {
		t.Error("the key of the cluster changed")
	}
	for _, h := range hosts {
		waittest.Until(t, fmt.Sprintf("host %d has two peers", h.n), func() bool { return len(statusOf(t, h.Plugin).Cluster.Peers) == 2 })
	}
	forget := func() (code int, out, errs string) {
		return hosts[0].Weft(t, "cluster", "forget", "192.0.2.3")
	}
	if code, _, errs := forget(); code != 1 || !strings.Contains(errs, "it is reachable from this host") {
		t.Errorf("forget a host that runs: exit code %d, %q", code, errs)
	}
	hosts[2].Stop(t)
	waittest.For(t, "forget a host that is dead", func() error {
		if code, out, errs := forget(); code != 0 || !strings.Contains(out, "has forgotten 192.0.2.3") {
			return fmt.Errorf("exit code %d, %q %q", code, out, errs)
		}
		return nil
	})
	if code, _, errs := forget(); code != 1 || !strings.Contains(errs, "forgotten already") {
		t.Errorf("forget it again: exit code %d, %q", code, errs)
	}
	if peers := statusOf(t, hosts[0].Plugin).Cluster.Peers; len(peers) != 1 {
		t.Errorf("after one was removed: %+v", peers)
	}

	hosts[0].Stop(t)
	begin(hosts[0])
	begin(hosts[2], token(hosts[1]))
	_, _, mac := hosts[2].endpoint()
	waittest.Until(t, "the host that has forgotten nobody hears the third", func() bool { return hosts[1].knows(mac) })
	waittest.Until(t, "doctor on the third host says that it is forgotten", func() bool {
		_, out, _ := hosts[2].Weft(t, "doctor", "--json")
		return strings.Contains(out, `"host-forgotten"`)
	})
	awaitNewEndpoints(t, "the third has returned", hosts[:2]...)
	if hosts[0].knows(mac) {
		t.Error("the first host has an entry of the forgotten one")
	}
	if code, out, errs := hosts[2].Weft(t, "cluster", "join", "--again"); code != 0 {
		t.Fatalf("join again: exit code %d, %q %q", code, out, errs)
	}
	awaitNewEndpoints(t, "the third has joined again", hosts...)
	for _, h := range hosts {
		h.Stop(t)
	}
}
