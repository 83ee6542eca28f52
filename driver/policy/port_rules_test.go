package policy

import (
	"cmp"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

func TestPortObeysPolicyThatNamesIt(t *testing.T) {
	const forHost, forAll = "policy=closed; allow host -> web tcp 80", "policy=closed; allow any -> web tcp 80"
	for _, c := range []struct {
		name, own, other, group string
		unprotected, want       bool
	}{
		{name: "the other network names the port", other: forHost, group: "web"},
		{name: "it names another port", other: "policy=closed; allow host -> web tcp 81", group: "web", want: true},
		{name: "it names no port", other: "policy=closed; deny lan -> web", group: "web", want: true},
		{name: "the container has lost its group", other: forHost, group: asFormer("web")},
		{name: "a lost group is not admitted", other: forAll, group: asFormer("web")},
		{name: "the publishing network has no rule", own: "policy=closed", other: forAll, group: "web", want: true},
		{name: "it has one", own: forHost, other: forAll, group: "web"},
		{name: "it needs no published port", own: "policy=closed", other: forAll, group: "web", unprotected: true},
	} {
		on := func(text string) Membership {
			p, err := Parse(cmp.Or(text, "policy=open"))
			if err != nil {
				t.Fatal(err)
			}
			return Membership{Policy: p, Groups: []string{c.group}}
		}
		rules := PortRules{Own: on(c.own), Others: []Membership{on(c.other)}, Unprotected: c.unprotected}
		if got, _ := rules.Decide(Party{Addr: netip.MustParseAddr("192.168.1.7")}, datapath.TCP, 80); got.Allowed != c.want {
			t.Errorf("%s: the LAN is admitted: %t, want %t", c.name, got.Allowed, c.want)
		}
	}
}
