//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestOverlayHostBehindNATJoinsByToken has a host behind a NAT router join a host with a public address, using that
// host's token.
func TestOverlayHostBehindNATJoinsByToken(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two engines; in make test-all, see TestHostBehindNATJoinsThroughOnePublicHost")
	public := harness.NewMembers(t, 1)[0]
	home := harness.NewLAN(t)
	public.LAN.Plug(t, home.Wire, harness.UnderlayAddr(9)+"/24") // the home LAN's switch is also its router
	for _, args := range [][]string{
		{"ip", "addr", "add", "192.168.1.1/24", "dev", "sw0"},
		{"sysctl", "-qw", "net.ipv4.ip_forward=1"},
		{"nft", "add table ip nat; add chain ip nat out { type nat hook postrouting priority 100; }; add rule ip nat out oifname lan0 masquerade random"},
		{"nft", "add table ip filter; add chain ip filter forward { type filter hook forward priority 0; policy drop; }; " +
			"add rule ip filter forward iifname sw0 accept; add rule ip filter forward ct state established accept"},
	} {
		home.Wire.Net(t, args...)
	}
	inside := home.Host(t, "host2", []string{"192.168.1.10/24"}, nil, func(*harness.Engine) {})
	inside.Net(t, "ip", "route", "add", "default", "via", "192.168.1.1")

	public.InstallPlugin(t, "UNDERLAY=lan0")
	token, err := public.Weft(t, "cluster", "token")
	if err != nil {
		t.Fatal(err)
	}
	inside.InstallPlugin(t, token)
	for e, want := range map[*harness.Engine]string{public: "reachable, behind NAT at " + harness.UnderlayAddr(9), inside: "reachable from behind NAT at " + harness.UnderlayAddr(9)} {
		waittest.For(t, e.Name+" says where the other one is", func() error {
			out, err := e.Weft(t, "status", "peers")
			if err == nil && !strings.Contains(out, want) {
				err = fmt.Errorf("no %q in\n%s", want, out)
			}
			return err
		})
	}
	public.Must(t, public.OverlayArgs("blue", 44, "-o", "vni="+harness.BlueVNI)...)
	inside.Refuses(t, []string{"VNI " + harness.BlueVNI, "host1", "-o encrypted=true"}, inside.OverlayArgs("blue", 44, "-o", "vni="+harness.BlueVNI)...)
	public.Must(t, "network", "rm", "blue")
	for _, e := range []*harness.Engine{public, inside} {
		e.CheckClean(t)
	}
}
