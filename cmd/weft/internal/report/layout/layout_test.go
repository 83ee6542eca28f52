package layout

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var example = [][]string{
	{"NAME", "IMAGE", "ADDRESSES", "PORTS"},
	{"web", "nginx", "10.0.0.2, 2001:db8::1234:2", "80/tcp, 443/tcp"},
	{"db", "postgres", "10.0.0.3", "-"},
	{"note"},
}

func TestTableWrapsCellsAndDropsOptionalColumns(t *testing.T) {
	const whole = `NAME  IMAGE     ADDRESSES                   PORTS
web   nginx     10.0.0.2, 2001:db8::1234:2  80/tcp, 443/tcp
db    postgres  10.0.0.3                    -
note
`
	const narrow = `NAME  ADDRESSES  PORTS
web   10.0.0.2   80/tcp, 443/tcp
      2001:db8::1234:2
db    10.0.0.3   -
note
`
	for width, want := range map[int]string{0: whole, 59: whole, 32: narrow} {
		if diff := cmp.Diff(want, Table(example, width, "IMAGE")); diff != "" {
			t.Errorf("%d columns (-want +got):\n%s", width, diff)
		}
	}
}

func TestTableKeepsLongerPortUnderItsHeading(t *testing.T) {
	rows := [][]string{{"ADDRESSES", "PORTS"}, {"10.0.0.2, fd00::2", "-"}, {"10.0.0.3, fd00::3", "25->25, 127.0.0.1:80->80"}}
	const want = `ADDRESSES  PORTS
10.0.0.2   -
fd00::2
10.0.0.3   25->25
fd00::3    127.0.0.1:80->80
`
	if diff := cmp.Diff(want, Table(rows, 30)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestTableKeepsEveryWordAtEveryWidth(t *testing.T) {
	words := func(text string) []string {
		return slices.Sorted(strings.FieldsSeq(strings.ReplaceAll(text, ",", "")))
	}
	for width := 1; width < 70; width++ {
		text := Table(example, width)
		if !slices.Equal(words(text), words(Table(example, 0))) {
			t.Errorf("%d columns: the words differ:\n%s", width, text)
		}
		for line := range strings.SplitSeq(text, "\n") {
			if len(line) > width && strings.Contains(line, " ") {
				t.Errorf("%d columns: %q is too long", width, line)
			}
		}
	}
}

func TestWrapKeepsCommandOnOneLine(t *testing.T) {
	const text = "a  b\n  do: free the address; then: docker restart web\n"
	const wrapped = "a  b\n  do: free the address; then:\n      docker restart web\n"
	for width, want := range map[int]string{0: text, 48: text, 44: wrapped} {
		if got := Wrap(text, width); got != want {
			t.Errorf("%d columns: got %q, want %q", width, got, want)
		}
	}
}

func TestWrapNeverBreaksCommand(t *testing.T) {
	for _, command := range []string{
		"weft network antispoof monitoring_default on",
		"sudo weft network update shop -o 'egress_allow=a.example, b.example'",
		"docker restart web db && docker service update --force app",
		"`weft identity adopt 00:04:ab`",
		"`external: true`",
	} {
		for width := 1; width < 120; width++ {
			text := Wrap("  do: weft cannot mend the host's settings unless you type "+command+", and wait", width)
			if !strings.Contains(text, strings.Trim(command, "`")) {
				t.Fatalf("%d columns: the command is broken:\n%s", width, text)
			}
			for line := range strings.SplitSeq(text, "\n") {
				if words := strings.Trim(line, " ,"); len(line) > width && !strings.Contains(command, words) && strings.Contains(words, " ") {
					t.Fatalf("%d columns: %q is too long", width, line)
				}
			}
		}
	}
}

func TestTableKeepsTextBeforeLineBreak(t *testing.T) {
	const want = "NAME   MODE\na b c  bridge\n"
	if got := Table([][]string{{"NAME", "MODE"}, {"a\nb\tc", "bridge"}}, 80); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
