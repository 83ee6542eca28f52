package upgradenotes

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/internal/engine"
)

func TestNotesNameSandboxOnlyOnHostWithTPROXY(t *testing.T) {
	sandbox := engine.Network{Name: "agents",
		Options: map[string]string{"egress_allow": "pypi.org"}}
	for name, c := range map[string]struct {
		iptables, nftables string
		want               int
	}{
		"iptables":    {iptables: "-A PREROUTING -p tcp -j TPROXY --on-port 12345 --on-ip 127.0.0.1 --tproxy-mark 0x1/0x1", want: 1},
		"nftables":    {nftables: "meta l4proto tcp tproxy to :12345 meta mark set 0x00000001", want: 1},
		"other rules": {iptables: "-A PREROUTING -p tcp -j REDIRECT --to-ports 12345"},
	} {
		notes := findSandboxesBesideTPROXY(Facts{
			Networks: []engine.Network{{Name: "plain"}, sandbox},
			Rules: func() hostrules.Listings {
				return hostrules.Listings{
					Iptables: []hostrules.IptablesListing{{Text: c.iptables}},
					Nftables: []hostrules.NftablesListing{{Text: c.nftables}},
				}
			},
		})
		if len(notes) != c.want || c.want > 0 && !strings.HasPrefix(notes[0], "network agents:") {
			t.Errorf("%s: got %q", name, notes)
		}
	}
}
