//go:build e2e

package e2e

import (
	"errors"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestCommandsFollowNamesOfOtherHosts has app on a host with the setting dns, and db on two others. With Docker 29, no
// plugin has the engine's socket.
func TestCommandsFollowNamesOfOtherHosts(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "one name on two of three hosts")
	const siteServer, gateway = "192.0.2.99", "10.168.128.1"
	all := harness.NewMembers(t, 2)
	config := map[string]any{"dns": []string{siteServer}}
	client := all[0].LAN.Host(t, "host3", []string{harness.UnderlayAddr(3) + "/24"}, config, func(*harness.Engine) {})
	all = append(all, client)
	for i, e := range all {
		settings := []string{"PEERS=" + harness.UnderlayAddr((i+1)%len(all)+1), "SECRET=" + harness.Secret, "UNDERLAY=lan0"}
		if harness.Suite.Version.Major < 29 {
			settings = append(settings, "engine.source="+e.Socket())
		}
		e.InstallPlugin(t, settings...)
	}
	says := func(e *harness.Engine, command, want string) {
		t.Helper()
		waittest.For(t, "weft "+command+" says "+want, func() error {
			out, _ := e.AsUser("sh", "-c", harness.Suite.Weft+" "+command+" 2>&1 || true")
			if !strings.Contains(out, want) {
				return errors.New(out)
			}
			t.Logf("%s: weft %s\n%s", e.Name, command, out)
			return nil
		})
	}
	const create = "network create blue --overlay -o dns=true"
	says(all[0], create, "--dns "+gateway)
	says(all[1], create, "--dns "+gateway)
	says(client, create, "lose "+siteServer)
	says(client, "doctor", "lose "+siteServer)

	client.Run(t, "app", "--network", "blue", "--dns", gateway)
	for _, e := range all[:2] {
		e.Run(t, "db", "--network", "blue")
		says(client, "cluster ps", "db    "+e.Name)
	}
	for _, e := range all[:2] {
		says(client, "explain app db:80", "on "+e.Name+" ("+e.Address(t, "db", "blue")+")")
		says(client, "ping -c 1 app db."+e.Name, "underlay   host  "+e.Name)
	}
	says(client, "explain app postgres:80", "service names")

	all[1].Must(t, "rename", "db", "old")
	all[1].Run(t, "db", "--network", "blue")
	says(client, "explain app db.host2:80 --detail", all[1].Address(t, "db", "blue"))
	all[1].Must(t, "restart", "old")
	client.Finds(t, "app", "old")

	for _, e := range []*harness.Engine{all[0], client} {
		says(e, "network create red --overlay -o dns=true", "--dns ")
	}
	all[0].Run(t, "cache", "--network", "red")
	client.Must(t, "network", "connect", "red", "app")
	client.Finds(t, "app", "cache")

	all[0].Must(t, "rm", "-f", "db", "cache")
	all[0].Must(t, "network", "rm", "red")
	all[1].Must(t, "rm", "-f", "db", "old")
	client.Must(t, "rm", "-f", "app")
	client.Must(t, "network", "rm", "red")
	for _, e := range all {
		e.Must(t, "network", "rm", "blue")
		e.CheckClean(t)
	}
}
