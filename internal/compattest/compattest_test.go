package compattest

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

type base struct{ Version int }

type object struct {
	base
	At     time.Time
	Addrs  []netip.Addr          `json:"addrs,omitempty"`
	Net    netip.Prefix          `json:",omitempty"` //nolint:modernize // a struct is never empty, which the test has to notice
	Parts  map[string][2]*object `json:"-"`
	Pools  map[string][]part     `json:",omitzero"`
	hidden bool
}

type part struct {
	Key  []byte
	Rate float64 `json:",omitempty"`
}

func TestFields(t *testing.T) {
	want := []string{"Version: integer", "At: string", "addrs[]: string, optional", "Net: string", "Pools{}[]: object, optional", "Pools{}[].Key: string", "Pools{}[].Rate: number, optional"}
	if got := Fields(t, object{hidden: true}); !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

// TestKept: the check finds a removed field, a changed type, and a new field that an earlier release would refuse.
func TestKept(t *testing.T) {
	released := []string{"ID: string", "MTU: integer, optional", "Ports[]: object", "Ports[].Proto: integer"}
	for _, c := range []struct{ have, gone, unknown string }{
		{"ID: string|MTU: integer, optional|Ports[]: object|Ports[].Proto: integer", "", ""},
		{"ID: string|MTU: integer|Ports[]: object|Ports[].Proto: integer", "", ""},
		{"ID: string|Ports[]: object|Ports[].Proto: string", "a release has MTU: integer, optional; now it is gone|a release has Ports[].Proto: integer; now it is Ports[].Proto: string", ""},
		{"ID: string, optional|MTU: integer|Ports[]: object|Ports[].Proto: integer", "a release has ID: string; now it is ID: string, optional", ""},
		{"ID: string|MTU: integer|Ports[]: object|Ports[].Proto: integer|Ports[].To: integer|Name: string|Rates: object, optional|Rates.In: integer", "", "Ports[].To: integer|Name: string"},
	} {
		have := strings.Split(c.have, "|")
		if got := strings.Join(missingItems(released, have), "|"); got != c.gone {
			t.Errorf("%s: gone: %s\nwant %s", c.have, got, c.gone)
		}
		if got := strings.Join(unknown(released, have), "|"); got != c.unknown {
			t.Errorf("%s: unknown: %s\nwant %s", c.have, got, c.unknown)
		}
	}
	if got := unknown(nil, []string{"ID: string"}); got != nil {
		t.Errorf("a new kind of record has new fields: %q", got)
	}
}

// TestMerge: an update adds, and removes nothing.
func TestMerge(t *testing.T) {
	const before = "# z\n# a\npeer: addr: string\npeer: way[]: object\npeer: way[].by: string\n"
	const want = "# z\n# a\npart: id: string\npeer: addr: string\npeer: way[]: object\npeer: way[].at: string\npeer: way[].by: string\n"
	if got := merge(merge(before, "part", []string{"id: string"}), "peer", []string{"way[].at: string"}); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
