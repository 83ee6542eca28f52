package compare

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
)

func senderOf(addresses string) Sender {
	var routed []netip.Prefix
	for word := range strings.FieldsSeq(addresses) {
		routed = append(routed, hostrules.ParsePrefix(word))
	}
	return Sender{Service: "vpn", Network: "shop", Routed: routed}
}

func TestGrantAddsWhatOwnOptionsLack(t *testing.T) {
	for _, c := range []struct{ used, own, want string }{
		{"10.8.0.0/24 fd00::66 10.0.0.66", "", "10.0.0.66,10.8.0.0/24,fd00::66"},
		{"10.0.0.66 10.8.0.0/24", "10.0.0.0/24,00:00:5e:00:01:33", "10.0.0.0/24,00:00:5e:00:01:33,10.8.0.0/24"},
		{"10.8.0.0/24", "10.8.0.0/25", "10.8.0.0/25,10.8.0.0/24"},
		{"10.0.0.0/8 fc00::/7", "", "10.0.0.0/8,fc00::/7"},
		{"10.8.0.0/24", "10.8.0.0/25,10.8.0.128/25", ""},
		{"0.0.0.0/1 128.0.0.0/1", "0.0.0.0/0", ""},
	} {
		g, needed := senderOf(c.used).Grant(Network{}, map[string]string{OptionAllowedAddresses: c.own})
		if g.Value != c.want || needed != (c.want != "") || g.Obstacle != "" {
			t.Errorf("%s with %q: got %+v, %t; want %q", c.used, c.own, g, needed, c.want)
		}
	}
}

func TestNoGrantWithoutAntispoofing(t *testing.T) {
	off := map[string]string{"antispoof": "false"}
	if _, needed := senderOf("10.0.0.66").Grant(Network{Options: off}, nil); needed {
		t.Error("needed in spite of the network's option")
	}
	if _, needed := senderOf("10.0.0.66").Grant(Network{}, off); needed {
		t.Error("needed in spite of the endpoint's option")
	}
}

func TestDefaultRoutesAndLongListsAreLeftToTheUser(t *testing.T) {
	var many []string
	for i := range 65 {
		many = append(many, fmt.Sprint("10.0.0.", i))
	}
	for _, used := range []string{"0.0.0.0/0", "::/0", "0.0.0.0/1 128.0.0.0/1", "::/1 8000::/1", "2000::/3", "8.0.0.0/7 10.0.0.1", strings.Join(many, " ")} {
		if g, needed := senderOf(used).Grant(Network{}, nil); !needed || g.Obstacle == "" {
			t.Errorf("%s: got %+v, %t; want an obstacle", used, g, needed)
		}
	}
}
