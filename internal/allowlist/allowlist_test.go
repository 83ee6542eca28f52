package allowlist

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// Each entry parses from its printed form. Entries that could allow more than the user expects are refused.
func TestParseNormalizesEntriesAndRejectsUnsafeOnes(t *testing.T) {
	for v, want := range map[string]string{
		"api.github.com, *.pypi.org,10.0.0.0/8":              "api.github.com,*.pypi.org,10.0.0.0/8",
		"API.GitHub.com.,api.github.com":                     "api.github.com",
		"github.com:22,github.com":                           "github.com:22,github.com",
		"192.168.1.11,192.168.1.11:11434":                    "192.168.1.11,192.168.1.11:11434",
		"2001:db8::/32,fd00::1,[fd00::1]:53":                 "2001:db8::/32,fd00::1,[fd00::1]:53",
		"0.0.0.0/0,::/0":                                     "0.0.0.0/0,::/0",
		"*.corp,*.build.corp,git.corp,xn--bcher-kva.example": "*.corp,*.build.corp,git.corp,xn--bcher-kva.example",
	} {
		l, err := Parse(v)
		if err != nil || l.String() != want {
			t.Errorf("%s: %s, %v", v, l, err)
		}
	}
	for v, why := range map[string]string{
		"": "no destination", " , ": "no destination", "*": "every name", "*.com": "register",
		"*.co.uk": "register", "*.github.io": "register", "*.": "every name",
		"a*.org": "neither", "a.*.org": "neither", "pypi.org/simple": "not a subnet", "https://pypi.org": "URL", "bücher.example": "xn--", "a|b.org": "neither",
		"10.0.0.1/8": "10.0.0.0/8", "10.0.0": "four numbers", "10.0.0.256": "four numbers",
		"git.org:": "port", "git.org:0": "port", "git.org:65536": "port", "10.0.0.1:0": "port",
		"127.0.0.1": "outside", "::1": "outside", "224.0.0.251": "outside", "::ffff:10.0.0.1": "outside", "fe80::1%eth0": "not an IP address",
		strings.Repeat("a.org,", 2) + strings.Repeat("x", 64) + ".org": "neither", "-a.org": "neither", "0.0.0.0": "outside",
	} {
		if l, err := Parse(v); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%q: %v, %v; want an error with %q", v, l, err, why)
		}
	}
}

// A wildcard matches one or more labels, and a plain name matches only itself.
func TestListMatchesNamesWildcardsAndSubnets(t *testing.T) {
	l, err := Parse("api.github.com,*.pypi.org,github.com:22,10.0.0.0/8,192.168.1.11:11434")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name string
		port uint16
		want bool
	}{
		{"api.github.com", 443, true}, {"api.github.com", 80, true}, {"api.github.com", 8443, false},
		{"x.api.github.com", 443, false}, {"xapi.github.com", 443, false},
		{"files.pypi.org", 443, true}, {"a.b.pypi.org", 443, true}, {"pypi.org", 443, false},
		{"evilpypi.org", 443, false}, {".pypi.org", 443, false}, {"a..pypi.org", 443, false},
		{"github.com", 22, true}, {"github.com", 443, false}, {"api.github.com.evil.org", 443, false},
		{"evil.org\x00.pypi.org", 443, false}, {"10.0.0.1", 443, false}, {"", 443, false},
	} {
		if got := l.Name(c.name, c.port); got != c.want {
			t.Errorf("%s:%d: %v", c.name, c.port, got)
		}
	}
	if !l.Knows("github.com") || l.Knows("pypi.org") {
		t.Error("names that may be looked up are those that are allowed at some port")
	}
	for a, want := range map[string]bool{"10.9.9.9:0": true, "10.9.9.9:22": false, "11.0.0.1:0": false, "192.168.1.11:11434": true, "192.168.1.11:22": false} {
		if p := netip.MustParseAddrPort(a); l.Addr(p.Addr(), p.Port()) != want {
			t.Errorf("%s: %v", a, !want)
		}
	}
	if n := l.Nets(); len(n) != 1 || n[0].String() != "10.0.0.0/8" {
		t.Error(n)
	}
}

// FuzzParse checks that an accepted list keeps its meaning when it is printed and parsed again, and never allows all
// names. What it allows a group, it allows nobody else.
func FuzzParse(f *testing.F) {
	for _, v := range []string{"api.github.com,*.pypi.org,10.0.0.0/8", "[fd00::1]:53,a:1", "*.*.a", "*.com"} {
		f.Add(v)
	}
	for _, v := range []string{groupExample, "a,b->c:22\n* -> 10.0.0.0/8", "a -> 10.0.0.1:80, 10.0.0.1-9", "a- -> b", "a.org, b -> c,"} {
		f.Add(v)
	}
	f.Fuzz(func(t *testing.T, v string) {
		l, err := Parse(v)
		if err != nil {
			if strings.ContainsAny(err.Error(), "\n\r\x1b") {
				t.Errorf("%q: the error can control a terminal", v)
			}
			return
		}
		again, err := Parse(l.String())
		if err != nil || again.String() != l.String() {
			t.Errorf("%q: %s, then %s, %v", v, l, again, err)
		}
		if l.Knows("com") && !strings.Contains(strings.ToLower(v), "com") || l.Knows("") {
			t.Errorf("%q allows too much: %s", v, l)
		}
		for _, e := range l {
			if !slices.Contains(again, e) || len(again) != len(l) {
				t.Errorf("%q: %+v, then %+v", v, l, again)
			}
			if slices.Contains(l.For(nil), e) != (e.Group == "") || !slices.Contains(l.For([]string{e.Group}), e) {
				t.Errorf("%q: %+v applies to the wrong containers", v, e)
			}
		}
		if len(l.For(nil).Nets()) != len(l.Nets()) || len(l.ExpandRanges().For(nil).Nets()) != len(l.For(nil).ExpandRanges().Nets()) {
			t.Errorf("%q: the subnet of a group would be open to all containers", v)
		}
	})
}
