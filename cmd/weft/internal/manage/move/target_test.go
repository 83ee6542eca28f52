package move

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/plugin"
)

func TestEnginesAnnouncementsAreOffOnlyWhileLANNetworkIsOnWeft(t *testing.T) {
	for _, c := range []struct{ driver, given, onWeft string }{
		{driver: "macvlan", onWeft: "0"},
		{driver: "ipvlan", onWeft: "0"},
		{driver: "macvlan", given: "2", onWeft: "2"},
		{driver: "bridge"},
		{driver: "bridge", given: "0", onWeft: "0"},
	} {
		from := network{Driver: c.driver, Options: map[string]string{}}
		if c.driver != "bridge" {
			from.Options["parent"] = "eth0"
		}
		if c.given != "" {
			from.Options[plugin.OptionAdvertiseCount] = c.given
		}
		moved := from.onWeft("weft:latest")
		if got := moved.Options[plugin.OptionAdvertiseCount]; got != c.onWeft {
			t.Errorf("%+v: on weft, the option is %q", c, got)
		}
		if got := moved.onDocker().Options[plugin.OptionAdvertiseCount]; got != c.given {
			t.Errorf("%+v: back on Docker's driver, the option is %q", c, got)
		}
		undo := planOf(moved, moved.onDocker())
		undo.noteDifferences()
		if strings.Contains(strings.Join(undo.notes, "\n"), plugin.OptionAdvertiseCount) {
			t.Errorf("%+v: the way back notes %q", c, undo.notes)
		}
	}
}
