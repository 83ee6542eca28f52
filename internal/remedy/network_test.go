package remedy

import (
	"strings"
	"testing"
)

func TestSetOptionHasNoCommandForSwarmNetworks(t *testing.T) {
	for id, want := range map[string]string{
		strings.Repeat("a", 64): "set dns=false in the network's driver_opts if Compose has created it, " +
			"or else type: weft network update aaaaaaaaaaaa -o dns=false",
		strings.Repeat("z", 25): "create the network again with -o dns=false",
	} {
		if got := SetOption(id, "dns=false"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
