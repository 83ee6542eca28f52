package discovery

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy"
)

func TestRelayObeysNetworkPolicy(t *testing.T) {
	for rules, want := range map[string]string{
		"policy=open": "in out port",
		"policy=closed;allow *,host,192.168.1.0/24 -> *":                   "in out port",
		"policy=closed;allow 192.168.1.0/25,192.168.1.128/25 -> *":         "in out port",
		"policy=closed;allow 192.168.1.0/25 -> *":                          "in out",
		"policy=closed;allow lan -> web":                                   "out port",
		"policy=closed;allow lan -> * udp 1900;allow lan -> web tcp 81":    "in out",
		"policy=closed;allow lan -> * udp 5353;allow lan -> web tcp 79-80": "out port",
		"deny 192.168.1.99/32 -> web tcp 80":                               "in out",
		"deny 192.168.1.7/32 -> db":                                        "out port",
		"deny web -> 192.168.1.99/32":                                      "in port",
		"deny db -> lan":                                                   "in out port",
		"egress_policy=internet":                                           "in port",
	} {
		p, err := policy.Parse(strings.ReplaceAll(rules, ";", "\n"))
		if err != nil {
			t.Fatal(err)
		}
		v, n := testView(), &network{relay: New(Config{})}
		v.policy = func(a netip.Addr) (policy.Policy, []policy.Party) {
			if a == web {
				return p, []policy.Party{{Member: true, Groups: []string{"web"}}}
			}
			return p, p.EveryMember()
		}
		n.view.Store(v)
		for _, c := range []struct {
			word    string
			crosses bool
		}{
			{"in", n.admit(true, netip.MustParseAddr("192.168.1.7"), 1900)},
			{"out", n.admit(false, web, 1900)},
			{"port", relayed(v, alive) != ""},
			{"port", relayed(v, strings.Replace(alive, "10.1.0.2:80", "192.168.1.10:8080", 1)) != ""},
		} {
			if c.crosses != strings.Contains(want, c.word) {
				t.Errorf("%s: %s crosses: %v", rules, c.word, c.crosses)
			}
		}
	}
}
