package netchange

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestAdviceIsACommandOnlyWhereOneWorks(t *testing.T) {
	const (
		mtu     = "-o mtu=1400"
		update  = "weft network update lan "
		migrate = "weft migrate --network lan "
		create  = "create network lan again with "
		move    = "move the containers to a network that you create with "
	)
	lan := engine.Network{Name: "lan", Driver: "weft:latest", Scope: "local"}
	served := lan
	served.IPAM.Options = map[string]string{"server": "https://ipam.test"}
	bridge := status.Network{ID: "n1", Mode: "bridge"}
	overlay := status.Network{ID: "n1", Mode: "overlay"}
	for name, c := range map[string]struct {
		docker     engine.Network
		own        status.Network
		flag, want string
	}{
		"bridge":           {lan, bridge, mtu, update + mtu},
		"bridge's IPv6":    {lan, bridge, IPv6, update + IPv6},
		"quoted value":     {lan, bridge, Option("names", "*.a'b"), update + `-o names='*.a'\''b'`},
		"overlay's DNS":    {lan, overlay, "-o dns=true", update + "-o dns=true"},
		"overlay's MTU":    {lan, overlay, mtu, create + mtu},
		"overlay's IPv6":   {lan, overlay, IPv6, create + IPv6},
		"routed IPv6":      {lan, status.Network{ID: "n1", Mode: "routed"}, IPv6, create + IPv6},
		"parent down":      {lan, status.Network{ID: "n1", Warning: "parent eth0 is down"}, mtu, create + mtu},
		"address server":   {served, bridge, mtu, create + mtu},
		"swarm":            {engine.Network{Name: "lan", Scope: "swarm"}, bridge, mtu, create + mtu},
		"Docker's macvlan": {engine.Network{Name: "lan", Driver: "macvlan"}, status.Network{}, mtu, migrate + mtu},
		"another alias":    {engine.Network{Name: "lan", Driver: "net:2"}, bridge, mtu, update + mtu + " --plugin net:2"},
		"default bridge":   {engine.Network{Name: "bridge", Driver: "bridge"}, status.Network{}, IPv6, move + IPv6},
		"another driver":   {engine.Network{Name: "lan", Driver: "other"}, status.Network{}, mtu, create + mtu},
	} {
		if got := Advice(c.docker, c.own, c.flag); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAdviceForComposeHasTheWholeValueAsYAML(t *testing.T) {
	n := engine.Network{Name: "shop_default"}
	n.Labels.ComposeVersion = "2.40.3"
	got := Advice(n, status.Network{ID: "n1"}, Option("egress_allow", "a.test,b.test:22"))
	if want := "`driver_opts: {egress_allow: \"a.test,b.test:22\"}`; edit"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
}

func TestAdviceNamesTheNetworkIfDockerResponds(t *testing.T) {
	own := status.Network{ID: "0123456789abcdef"}
	for name, e := range map[string]*engine.Engine{"lan": {Networks: []engine.Network{{ID: own.ID, Name: "lan"}}}, "0123456789ab": nil} {
		if got, want := AdviceFor(e, own, IPv6), "weft network update "+name+" --ipv6"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAdviceMovesProjectIfDockerWouldIgnoreTheOption(t *testing.T) {
	for _, c := range []struct{ driver, flag, want string }{
		{"macvlan", "-o host_access=true", "add `driver_opts: {host_access: \"true\"}` to network own_lan"},
		{"macvlan", "-o host_access=true", ": weft migrate --in-place"},
		{"ipvlan", "-o host_access=true", "`driver: weft:latest`, `driver_opts: {mode: \"ipvlan\"}` and"},
		{"weft:latest", "-o host_access=true", "up -d --force-recreate"},
		{"bridge", "-o com.docker.network.bridge.enable_icc=true", "up -d --force-recreate"},
		{"bridge", IPv6, "up -d --force-recreate"},
	} {
		n := engine.Network{Name: "own_lan", Driver: c.driver}
		n.Labels.ComposeVersion = "2.40.3"
		if got := Advice(n, status.Network{}, c.flag); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q in it", c.driver, got, c.want)
		}
	}
}
