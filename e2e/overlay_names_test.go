//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestOverlayResolvesNamesOfRemoteContainers checks that containers resolve the names of containers on remote hosts,
// also after a crash of the plugin. The hosts have different engines.
func TestOverlayResolvesNamesOfRemoteContainers(t *testing.T) {
	t.Parallel()
	all := newMembers(t, 1)
	all = append(all, all[0].lan.hostOf(t, otherVersion(t), "host2", []string{underlayAddr(2) + "/24", "2001:db8:1::12/64"}, nil, func(*engine) {}))
	for i, e := range all {
		e.installPlugin(t, "PEERS="+underlayAddr(2-i), "SECRET="+secret, "UNDERLAY=lan0", "engine.source="+e.socket())
	}
	const gateway = "10.44.0.1"
	resolver := all[0].siteDNS(t)
	all.network(t, "blue", "-o", "dns=true", "-o", "names=*.shop.test=beta", "--gateway", gateway)
	for i, e := range all {
		e.run(t, []string{"alpha", "beta"}[i], "--network", "blue", "--network-alias", fmt.Sprintf("db%d", i+1), "--dns", gateway, "--dns", resolver)
	}
	alpha, beta := all[0], all[1]
	for _, name := range []string{"beta", "BETA", "db2", "beta.blue", "beta.host2", "www.shop.test"} {
		alpha.finds(t, "alpha", name)
	}
	for _, name := range []string{"alpha", "db1", "alpha.blue"} {
		beta.finds(t, "beta", name)
	}
	addrs := beta.addresses(t, "beta", "blue")
	resolves(t, alpha.inNet, "beta.blue", hostNames, addrs[0])
	for _, a := range addrs {
		alpha.looksUp(t, a, "beta.blue")
		alpha.looksUp(t, "beta", a)
	}
	alpha.looksUp(t, "www.site.test", "192.0.2.7")
	alpha.checkExplainOfRemoteName(t, beta, gateway)
	alpha.must(t, "plugin", "disable", "-f", alpha.plugin)
	alpha.looksUp(t, "www.site.test", "192.0.2.7") // The container's second DNS server replies.
	alpha.must(t, "plugin", "enable", alpha.plugin)
	alpha.finds(t, "alpha", "beta")
	alpha.killPlugin(t)
	alpha.waitPlugin(t)
	alpha.finds(t, "alpha", "beta")
	beta.must(t, "rm", "-f", "beta")
	beta.run(t, "gamma", "--network", "blue", "--network-alias", "db2", "--dns", gateway)
	alpha.finds(t, "alpha", "gamma")
	alpha.looksUp(t, "db2", beta.addresses(t, "gamma", "blue")[0])
	for i, e := range slices.Backward(all) {
		e.must(t, "rm", "-f", []string{"alpha", "gamma"}[i])
		e.must(t, "network", "rm", "blue")
		e.checkClean(t)
	}
}

// siteDNS starts a DNS server on the host at the resolver address from its /etc/resolv.conf, and returns that address.
// The server knows www.site.test; more has further options for dnsmasq.
func (e *engine) siteDNS(tb testing.TB, more ...string) string {
	tb.Helper()
	e.net(tb, "ip", "addr", "add", nameServer, "dev", "lo")
	program := filepath.Join(e.dir, "dnsmasq-dns") // dnsmasq is copied, because Debian's AppArmor profile applies to its original path
	if _, err := output(exec.Command("sh", "-c", `cp "$(command -v dnsmasq)" "$0"`, program)); err != nil {
		tb.Fatal(err)
	}
	c := e.inNet(append([]string{program, "--keep-in-foreground", "--conf-file=/dev/null", "--user=root", "--group=root", "--pid-file=",
		"--no-resolv", "--no-hosts",
		"--bind-interfaces", "--listen-address=" + nameServer, "--host-record=www.site.test,192.0.2.7", "--local=/site.test/"}, more...)...)
	if err := c.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { end(c) })
	return nameServer
}

// looksUp waits until a DNS query from the container alpha gets a response that contains the given text.
func (e *engine) looksUp(tb testing.TB, question, answer string) {
	tb.Helper()
	waittest.For(tb, "alpha looks up "+question, func() error {
		c, err := e.in("alpha", "busybox", "nslookup", question, "127.0.0.11")
		if err != nil {
			return err
		}
		out, err := output(c)
		if !strings.Contains(out, answer) {
			err = errors.Join(fmt.Errorf("not %s: %s", answer, out), err)
		}
		return err
	})
}
