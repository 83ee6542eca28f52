package explain

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
)

// vlanFacts returns the facts of two containers on a parent where the host has no address.
func vlanFacts(hostAccess string) Facts {
	f := facts()
	onLAN(&f)
	f.Port = 80
	f.Networks[0].Options = map[string]string{"host_access": hostAccess}
	f.Networks[0].Subnets = []status.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24")}}
	return f
}

func TestRouterIsNamedBeforeHostAccess(t *testing.T) {
	host := Side{Kind: ThisHost, Name: "host", Addr: far}
	for want, change := range map[string]func(*Facts){
		"no-host-access blue: allow it on the router 192.0.2.1; or use the published port, host:8554; or": func(f *Facts) { f.From = host },

		"no-host-access blue: allow it on the router 10.1.0.1; or, to bypass": func(f *Facts) { f.To = host },
		"no-host-access blue: to let all containers of network blue reach this host": func(f *Facts) {
			f.To = host
			f.Back.Via = netip.Addr{}
		},
		"not-listening": func(f *Facts) {
			f.To = host
			f.Outcome = nettrace.Refused
			f.Seen = map[Where][]nettrace.Seen{AtHost: passes(false, "arrived", "receiving", "received")}
		},
	} {
		f := vlanFacts("false")
		f.Outcome = nettrace.Silent
		f.From.View.Route.Via = netip.MustParseAddr("10.1.0.1")
		f.Host.Route.Via = netip.MustParseAddr("192.0.2.1")
		f.Back = f.Host.Route
		f.Endpoints = []status.Endpoint{{Ports: []status.Port{{Proto: "tcp", Host: "0.0.0.0:8554", Container: netip.AddrPortFrom(addr2, 80)}}}}
		change(&f)
		a := Explain(f)
		if got := a.Minimal() + ": " + a.Do; !strings.HasPrefix(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestForwardRemedyOpensOneLANContainer(t *testing.T) {
	for want, drop := range map[string]nettrace.Seen{
		"-s 192.0.2.9 -d 10.1.0.3 -p tcp --dport 80": {Family: "ip", Table: "filter", Chain: "FORWARD"},
		"ip saddr 192.0.2.9 ip daddr 10.1.0.3 tcp":   {Family: "inet", Table: "own", Chain: "forward"},
		"from 192.0.2.9 to 10.1.0.3 port 80":         {Family: "ip", Table: "filter", Chain: "FORWARD", UFW: true},
	} {
		f := vlanFacts("true")
		f.From = Side{Kind: Address, Addr: far}
		f.Seen = map[Where][]nettrace.Seen{AtHost: passes(false, "forwarding")}
		w := &pathCheck{Facts: &f}
		w.explainDrop(AtHost, drop)
		if !strings.Contains(w.stop.do, want) {
			t.Errorf("%s, want %s", w.stop.do, want)
		}
	}
}

func TestGuardRemedyOpensOneLANContainer(t *testing.T) {
	for hostAccess, want := range map[string]string{"true": "-s fd05::2 -d fd01::3 -p tcp --dport 80 -j ACCEPT; sysctl", "false": "FORWARD_GUARD=off"} {
		f := vlanFacts(hostAccess)
		f.From = Side{Kind: Address, Addr: netip.MustParseAddr("fd05::2")}
		f.To.Addr = netip.MustParseAddr("fd01::3")
		f.To.Endpoints[0].IPv6 = f.To.Addr
		w := &pathCheck{Facts: &f}
		if c := w.weftDropCause(nettrace.Seen{Chain: "guard"}); !strings.Contains(c.do, want) {
			t.Errorf("%s, want %s", c.do, want)
		}
	}
}

func TestAsymmetricPathAdvisesAnAddressThatExists(t *testing.T) {
	for want, onParent := range map[string][]netip.Prefix{
		"use that: weft network update blue -o host_address=": nil,
		"use this host's address 10.1.0.9":                    {netip.MustParsePrefix("10.1.0.9/24")},
	} {
		f := vlanFacts("true")
		f.To = Side{Kind: ThisHost, Name: "host", Addr: far}
		f.Host.Links[0].Addrs = onParent
		f.Host.Links = append(f.Host.Links, nettrace.Link{Index: 6, Name: "eth1"}, nettrace.Link{Index: 7, Name: record.OwnLink("n1")})
		f.Back.Link = 7
		f.Seen = map[Where][]nettrace.Seen{AtHost: {{Family: "inet", Hook: "arrived", In: 6}}}
		if a := Explain(f); !a.Reachable || !strings.Contains(a.Differs, want) {
			t.Errorf("%+v, want %s", a, want)
		}
	}
}
