//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestOverlayHostBehindNATJoinsByToken has a host behind a NAT router join a host with a public address, using that
// host's token.
func TestOverlayHostBehindNATJoinsByToken(t *testing.T) {
	t.Parallel()
	public := newMembers(t, 1)[0]
	home := newLAN(t)
	public.lan.plug(t, home.wire, underlayAddr(9)+"/24") // the home LAN's switch is also its router
	for _, args := range [][]string{
		{"ip", "addr", "add", "192.168.1.1/24", "dev", "sw0"},
		{"sysctl", "-qw", "net.ipv4.ip_forward=1"},
		{"nft", "add table ip nat; add chain ip nat out { type nat hook postrouting priority 100; }; add rule ip nat out oifname lan0 masquerade random"},
		{"nft", "add table ip filter; add chain ip filter forward { type filter hook forward priority 0; policy drop; }; " +
			"add rule ip filter forward iifname sw0 accept; add rule ip filter forward ct state established accept"},
	} {
		home.wire.net(t, args...)
	}
	inside := home.host(t, "host2", []string{"192.168.1.10/24"}, nil, func(*engine) {})
	inside.net(t, "ip", "route", "add", "default", "via", "192.168.1.1")

	public.installPlugin(t, "UNDERLAY=lan0")
	token, err := public.weft(t, "cluster", "token")
	if err != nil {
		t.Fatal(err)
	}
	inside.installPlugin(t, token)
	for e, want := range map[*engine]string{public: "reachable, behind NAT at " + underlayAddr(9), inside: "reachable from behind NAT at " + underlayAddr(9)} {
		waittest.For(t, e.name+" says where the other one is", func() error {
			out, err := e.weft(t, "status", "peers")
			if err == nil && !strings.Contains(out, want) {
				err = fmt.Errorf("no %q in\n%s", want, out)
			}
			return err
		})
	}
	public.must(t, public.overlayArgs("blue", 44, "-o", "vni="+blueVNI)...)
	inside.refuses(t, []string{"VNI " + blueVNI, "host1", "-o encrypted=true"}, inside.overlayArgs("blue", 44, "-o", "vni="+blueVNI)...)
	public.must(t, "network", "rm", "blue")
	for _, e := range []*engine{public, inside} {
		e.checkClean(t)
	}
}
