package explain

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
)

func TestUnseenUDPClientIsToldAboutBroadcasts(t *testing.T) {
	for _, udp := range []bool{true, false} {
		f := facts()
		f.From, f.To = Side{Kind: Address, Name: far.String(), Addr: far}, Side{Kind: ThisHost, Name: "host"}
		f.Port, f.UDP, f.Outcome = 7359, udp, nettrace.Silent
		if a := Explain(f); a.Code != NotArriving || strings.Contains(a.Do, "ufw allow from 192.0.2.9 to any port 7359 proto udp") != udp {
			t.Errorf("UDP %t: %s; %s", udp, a.Code, a.Do)
		}
	}
}
