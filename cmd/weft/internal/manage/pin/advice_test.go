package pin

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestUndoNamesPinWithoutContainer(t *testing.T) {
	o := hostWithScript(t)
	o.Undo = true
	o.Pins = []poolstatus.Pin{{Name: "gone", Address: netip.MustParseAddr("10.0.0.9")}}
	for network, want := range map[string]string{"lan": "weft address forget 10.0.0.9", "back": "Nothing to undo", "removed": "project up first"} {
		o.Network = network
		wantTexts(t, transcript(t.Context(), t, o, "", webJSON), want)
	}
}

func TestArgumentThatIsNoContainerGetsAdvice(t *testing.T) {
	o := hostWithScript(t)
	o.Undo = true
	o.Pins = []poolstatus.Pin{{Name: "gone", Address: netip.MustParseAddr("10.0.0.9")}}
	web := strings.Replace(webJSON, "{}", `{"Labels": {"com.docker.compose.service": "site"}}`, 1)
	for word, want := range map[string]string{
		"lan":      "weft address pin --undo --network lan",
		"site":     "write web instead",
		"10.0.0.4": "name only the container",
		"gone":     "weft address forget 10.0.0.9",
		"wbe":      "docker ps",
	} {
		o.Containers = []string{word}
		wantTexts(t, transcript(t.Context(), t, o, "", web), "refused: ", want)
	}
}
