package iptrule

import (
	"fmt"
	"testing"
)

func TestParseFindsOptionsAndTarget(t *testing.T) {
	for line, want := range map[string]string{
		``:                            "[] ",
		`-i`:                          "[{-i [] false}] ",
		`[1:2] ! -o wg0 -g VPN`:       "[{-o [wg0] true} {-g [VPN] false}] VPN",
		`! --match-set lan src`:       "[{--match-set [lan src] true}] ",
		`-j LOG --log-prefix "-j A "`: `[{-j [LOG] false} {--log-prefix ["-j A "] false}] LOG`,

		`-m comment --comment "a \" -j ACCEPT " -j DROP`: "[{-j [DROP] false}] DROP",
		`-m comment --comment -j -j DROP`:                "[{-j [DROP] false}] DROP",
	} {
		r := Parse(line)
		if got := fmt.Sprintf("%v %s", r, r.Target()); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func TestWordsRemovesQuotes(t *testing.T) {
	got := fmt.Sprintf("%q", Words(`! -s ::1 --comment "it\'s \"so\"" -j DROP`))
	if want := `["!" "-s" "::1" "--comment" "it's \"so\"" "-j" "DROP"]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
