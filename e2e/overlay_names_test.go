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

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestOverlayResolvesNamesOfRemoteContainers checks that containers resolve the names of containers on remote hosts,
// also after a crash of the plugin. The hosts have different engines.
func TestOverlayResolvesNamesOfRemoteContainers(t *testing.T) {
	t.Parallel()
	all := harness.NewMembers(t, 1)
	all = append(all, all[0].LAN.HostOf(t, harness.OtherVersion(t), "host2", []string{harness.UnderlayAddr(2) + "/24", "2001:db8:1::12/64"}, nil, func(*harness.Engine) {}))
	for i, e := range all {
		e.InstallPlugin(t, "PEERS="+harness.UnderlayAddr(2-i), "SECRET="+harness.Secret, "UNDERLAY=lan0", "engine.source="+e.Socket())
		e.WaitPlugin(t)
	}
	const gateway = "10.44.0.1"
	resolver := siteDNS(t, all[0])
	all.Network(t, "blue", "-o", "dns=true", "-o", "names=*.shop.test=beta", "--gateway", gateway)
	for i, e := range all {
		e.Run(t, []string{"alpha", "beta"}[i], "--network", "blue", "--network-alias", fmt.Sprintf("db%d", i+1), "--dns", gateway, "--dns", resolver)
	}
	alpha, beta := all[0], all[1]
	for _, name := range []string{"beta", "BETA", "db2", "beta.blue", "beta.host2", "www.shop.test"} {
		alpha.Finds(t, "alpha", name)
	}
	for _, name := range []string{"alpha", "db1", "alpha.blue"} {
		beta.Finds(t, "beta", name)
	}
	addrs := beta.Addresses(t, "beta", "blue")
	resolves(t, alpha.InNet, "beta.blue", hostNames, addrs[0])
	for _, a := range addrs {
		looksUp(t, alpha, a, "beta.blue")
		looksUp(t, alpha, "beta", a)
	}
	looksUp(t, alpha, "www.site.test", "192.0.2.7")
	checkExplainOfRemoteName(t, alpha, beta, gateway)
	alpha.Must(t, "plugin", "disable", "-f", alpha.Plugin)
	looksUp(t, alpha, "www.site.test", "192.0.2.7") // The container's second DNS server replies.
	alpha.Must(t, "plugin", "enable", alpha.Plugin)
	alpha.Finds(t, "alpha", "beta")
	alpha.KillPlugin(t)
	alpha.WaitPlugin(t)
	alpha.Finds(t, "alpha", "beta")
	beta.Must(t, "rm", "-f", "beta")
	beta.Run(t, "gamma", "--network", "blue", "--network-alias", "db2", "--dns", gateway)
	alpha.Finds(t, "alpha", "gamma")
	looksUp(t, alpha, "db2", beta.Addresses(t, "gamma", "blue")[0])
	for i, e := range slices.Backward(all) {
		e.Must(t, "rm", "-f", []string{"alpha", "gamma"}[i])
		e.Must(t, "network", "rm", "blue")
		e.CheckClean(t)
	}
}

// siteDNS starts a DNS server on the host at the resolver address from its /etc/resolv.conf, and returns that address.
// The server knows www.site.test; more has further options for dnsmasq.
func siteDNS(tb testing.TB, e *harness.Engine, more ...string) string {
	tb.Helper()
	serveDNS(tb, e.Machine, harness.NameServer, append([]string{"--host-record=www.site.test,192.0.2.7", "--local=/site.test/"}, more...)...)
	return harness.NameServer
}

// serveDNS adds an address to a machine, and runs dnsmasq there with further options until the test ends.
func serveDNS(tb testing.TB, m *harness.Machine, address string, options ...string) {
	tb.Helper()
	m.Net(tb, "ip", "addr", "add", address, "dev", "lo")
	program := filepath.Join(m.Dir, "dnsmasq-dns") // dnsmasq is copied, because Debian's AppArmor profile applies to its original path
	if _, err := harness.Output(exec.Command("sh", "-c", `cp "$(command -v dnsmasq)" "$0"`, program)); err != nil {
		tb.Fatal(err)
	}
	c := m.InNet(append([]string{program, "--keep-in-foreground", "--conf-file=/dev/null", "--user=root", "--group=root", "--pid-file=",
		"--no-resolv", "--no-hosts", "--bind-interfaces", "--listen-address=" + address}, options...)...)
	if err := c.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { harness.KillProcess(c) })
}

// looksUp waits until a DNS query from the container alpha gets a response that contains the given text.
func looksUp(tb testing.TB, e *harness.Engine, question, answer string) {
	tb.Helper()
	waittest.For(tb, "alpha looks up "+question, func() error {
		c, err := e.In("alpha", "busybox", "nslookup", question, "127.0.0.11")
		if err != nil {
			return err
		}
		out, err := harness.Output(c)
		if !strings.Contains(out, answer) {
			err = errors.Join(fmt.Errorf("not %s: %s", answer, out), err)
		}
		return err
	})
}
