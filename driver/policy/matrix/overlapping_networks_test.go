package matrix

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy"
)

func TestAskKeepsOverlappingNetworksApart(t *testing.T) {
	network := func(id, other string, p policy.Policy) Network {
		return Network{ID: id, Twins: []string{other}, Policy: p.String(), Members: []Member{
			{Names: []string{id + "-web"}, Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.2")}},
			{Names: []string{id + "-db"}, Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.3")}},
		}}
	}
	list := []Network{network("red", "blue", policy.Policy{Closed: true}), network("blue", "red", policy.Policy{})}
	ask := func(from, to string) (Answer, error) {
		return Ask(list, Question{From: from, To: to, Proto: policy.ICMP})
	}
	if a, err := ask("blue-web", "10.0.0.3"); err != nil || !a.Allowed || a.Network != "blue" {
		t.Errorf("within one network: %+v, %v", a, err)
	}
	if a, err := ask("red-web", "blue-db"); err != nil || a.Allowed || !strings.Contains(a.By, "overlap") {
		t.Errorf("between the networks: %+v, %v", a, err)
	}
	for _, from := range []string{"10.0.0.2", "lan"} {
		if _, err := ask(from, "10.0.0.3"); err == nil || !strings.Contains(err.Error(), "both networks red and blue") {
			t.Errorf("from %s to an address of both: %v", from, err)
		}
	}
}
