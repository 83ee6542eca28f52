package cluster

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestNamesOfDropsInvalidDuplicateAndExcessNames(t *testing.T) {
	long := strings.Repeat("a", 63)
	for _, c := range []struct{ given, want []string }{
		{nil, nil},
		{[]string{"Web", "web", "api.example.com"}, []string{"web", "api.example.com"}},
		{[]string{"", ".", "a..b", "a b", "\x1b[2J", "ä", long + "a"}, nil},
		{[]string{long, "b" + long[1:], "c" + long[1:], "d" + long[1:], "short", "and more"}, []string{long, "b" + long[1:], "c" + long[1:], "d" + long[1:]}},
		{strings.Split("0123456789", ""), strings.Split("01234567", "")},
	} {
		if got := NamesOf(c.given); !slices.Equal(got, c.want) {
			t.Errorf("%q: %q, want %q", c.given, got, c.want)
		}
	}
}

// A name resolves to the containers that have it on reachable hosts. NAME.HOST resolves to the containers on that host.
func TestNamesResolveToContainersOnReachableHosts(t *testing.T) {
	now := time.Unix(1e9, 0)
	table := NewTable("a", time.Minute)
	table.Now = func() time.Time { return now }
	host := func(n int, names ...string) Advertisement {
		return Advertisement{
			Host: string(rune('a' + n)), Name: "Host" + string(rune('1'+n)), VNI: 1, Version: 1,
			VTEP: netip.AddrFrom4([4]byte{192, 0, 2, byte(n + 1)}), MTU: 1450,
			Endpoints: []Endpoint{{MAC: [6]byte{2, byte(n)}, Addrs: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, byte(n + 1)})}, Timestamp: 1, Names: names}},
		}
	}
	table.Set(host(0, "web"))
	for n, names := range map[int][]string{1: {"web", "db"}, 2: {"web"}} {
		p := host(n, names...)
		table.Heard(p.Host, p.Name)
		if _, err := table.Merge(Report{Advertisement: p}); err != nil {
			t.Fatal(err)
		}
	}
	check := func(when string, want map[string]string) {
		t.Helper()
		v := table.View(1)
		for name, want := range want {
			var got []string
			for _, a := range v.Named[name] {
				got = append(got, a.String())
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s, %s leads to %s, want %s", when, name, got, want)
			}
		}
	}
	check("all are heard", map[string]string{
		"web": "10.0.0.1 10.0.0.2 10.0.0.3", "db": "10.0.0.2", "web.host3": "10.0.0.3", "web.host1": "10.0.0.1", "host1": "",
	})
	table.Unreachable("b")
	check("one is not", map[string]string{"web": "10.0.0.1 10.0.0.3", "db": "10.0.0.2", "web.host2": "10.0.0.2"})
	p := host(2, "web", "NOT A NAME")
	p.Version = 2
	if _, err := table.Merge(Report{Advertisement: p}); err == nil {
		t.Error("any text is a name")
	}
}
