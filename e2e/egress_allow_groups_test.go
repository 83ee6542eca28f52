//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestEgressAllowServesGroupsAndNamesOfOtherHosts has the clients on one host, and their databases on another. The
// client's machine on the LAN is the internet.
func TestEgressAllowServesGroupsAndNamesOfOtherHosts(t *testing.T) {
	t.Parallel()
	const site, gateway, appAddress = "93.184.215.14", "10.62.0.1", "10.62.0.200"
	all := harness.NewMembers(t, 2)
	e, other := all[0], all[1]
	internet := e.LAN.Client
	internet.Net(t, "ip", "addr", "add", site, "dev", "lo")
	e.Net(t, "ip", "route", "add", site, "via", harness.Client4)
	servers := internet.InNet(harness.Suite.Probe, "site", site)
	if err := servers.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { harness.KillProcess(servers) })
	internet.Serve(t, "tcp:7000")
	siteDNS(t, e, "--address=/example/"+site, "--local=/example/")
	for i, host := range all {
		settings := []string{"PEERS=" + harness.UnderlayAddr(2-i), "SECRET=" + harness.Secret, "UNDERLAY=lan0"}
		settings = append(settings, fmt.Sprint(dnsRouteSetting, "=", mayWithholdDNS()))
		if harness.Suite.Version.Major < 29 {
			settings = append(settings, "engine.source="+host.Socket())
		}
		host.InstallPlugin(t, settings...)
	}
	weft := func(host *harness.Engine, arguments string) {
		t.Helper()
		waittest.For(t, "weft "+arguments, func() error { // The hosts may still be looking for each other.
			_, err := host.AsUser("sh", "-c", harness.Suite.Weft+" "+arguments)
			return err
		})
	}
	gets := func(container, url, want string) {
		t.Helper()
		waittest.For(t, container+" gets "+want+" from "+url, func() error {
			c, err := e.In(container, "/probe", "get", url)
			if err != nil {
				return err
			}
			if out, err := harness.Output(c); strings.TrimSpace(out) != want {
				return fmt.Errorf("%q: %w", out, err)
			}
			return nil
		})
	}
	for _, host := range all {
		weft(host, "network create shop --overlay --subnet 10.62.0.0/24 -o dns=true -o egress=driver -o policy=closed -o allow='* -> db' "+
			"-o egress_allow='all.example; app -> pay.example, pay.example:7000'")
		weft(host, "network create back --overlay --internal -o dns=true")
	}
	other.Run(t, "db", "--network", "name=shop,driver-opt=group=db")
	other.Run(t, "store", "--network", "back")

	// Either kind of --dns finds containers and sites.
	e.Run(t, "app", "--network", "name=shop,driver-opt=group=app,ip="+appAddress, "--dns", "1.1.1.1")
	e.Run(t, "web", "--network", "name=shop,driver-opt=group=web", "--dns", gateway)
	for _, container := range []string{"app", "web"} {
		e.Finds(t, container, "db")
		gets(container, "https://all.example/", "all.example at "+site)
		gets(container, "https://unlisted.example/", "no such name")
	}
	gets("app", "https://pay.example/", "pay.example at "+site)
	gets("app", "http://pay.example/", "pay.example at "+site)

	// Others get no answer from the cache, and no connection if they know the address.
	gets("web", "https://pay.example/", "no such name")
	e.Run(t, "guest", "--network", "shop", "--add-host", "pay.example:"+site)
	gets("guest", "https://pay.example/", "access denied")
	gets("guest", "http://pay.example/", "403")
	knock, err := e.In("guest", "/probe", "dial", "tcp", site+":7000")
	if err != nil {
		t.Fatal(err)
	}
	if out, _ := harness.Output(knock); !strings.Contains(out, `"reset"`) {
		t.Errorf("another group's port: %s", out)
	}
	explainSays(t, e, "web", "pay.example:443", "egress_allow of network shop does not allow it", "web -> pay.example:443")
	explainSays(t, e, "app", "pay.example:443", "app reaches")
	explainSays(t, e, "app", "db.host2:80", "app reaches")

	// A container that returns to its address without its group loses the site, and its open connection.
	streaming, err := e.In("app", "/probe", "stream", "pay.example:7000")
	if err != nil {
		t.Fatal(err)
	}
	stream := harness.StartUntilClosed(t, streaming)
	stream.AwaitAnswer(t)
	e.Must(t, "network", "disconnect", "shop", "app")
	e.Must(t, "network", "connect", "--ip", appAddress, "shop", "app")
	gets("app", "https://all.example/", "all.example at "+site)
	gets("app", "https://pay.example/", "no such name")
	waittest.Until(t, "the open connection is reset", func() bool { return strings.Contains(stream.Result(), "connection reset") })
	if harness.Suite.Version.Major >= 29 { // Earlier engines do not say which container returns.
		if out, err := e.Weft(t, "status", "--json"); !strings.Contains(out, `"formerGroups"`) {
			t.Errorf("the status does not report the lost group: %s %v", out, err)
		}
	}

	// A sandbox without dns=true has the names of a container's second network.
	weft(e, "network create sandbox -o egress_allow=pay.example")
	e.Run(t, "job", "--network", "sandbox", "--dns", "1.1.1.1")
	gets("job", "http://store/", "no such name")
	e.Must(t, "network", "connect", "back", "job")
	e.Finds(t, "job", "store")
	gets("job", "https://pay.example/", "pay.example at "+site)
	all.End(t)
}
