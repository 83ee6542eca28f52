package allowlist

import (
	"fmt"
	"strings"
	"testing"
)

func TestGroupsEndAtSemicolonOrLine(t *testing.T) {
	for v, want := range map[string]string{
		"app -> pay.example.com; pypi.org":             "pypi.org; app -> pay.example.com",
		"APP->a.org, b.org\r\n\r\n  c.org,\r\nd.org;":  "c.org,d.org; app -> a.org,b.org",
		"web, app -> a.org:22\napp -> a.org:22 b.org":  "app -> a.org:22,b.org; web -> a.org:22",
		"* -> 10.0.0.0/8; shop.db -> 192.168.1.5:5432": "10.0.0.0/8; shop.db -> 192.168.1.5:5432",
		"a.org; b.org": "a.org,b.org",
	} {
		if l, err := Parse(v); err != nil || l.String() != want {
			t.Errorf("%q: %s, %v; want %s", v, l, err, want)
		}
	}
}

func TestClausesThatCouldBeMisunderstoodAreRefused(t *testing.T) {
	var manyGroups []string
	for i := range maxEntries + 1 {
		manyGroups = append(manyGroups, fmt.Sprint("g", i))
	}
	for v, why := range map[string]string{
		"app -> 10.0.0.0/8":                         "cannot be limited to a group",
		"app -> 10.0.0.1":                           "cannot be limited to a group",
		"app -> 10.0.0.1-9":                         "cannot be limited to a group",
		"app -> 10.0.0.1-10.0.0.9":                  "cannot be limited to a group",
		"app -> a.org,\n  b.org":                    "ends with a comma",
		"app ->\n  a.org":                           "empty side",
		"-> a.org":                                  "empty side",
		"app -> a.org web -> b.org":                 "several arrows",
		"pypi.org, app -> a.org":                    "write a semicolon after it",
		"git.corp:22 app -> a.org":                  "write a semicolon after it",
		"10.0.0.1, app -> a.org":                    "write a semicolon after it",
		"app -> *":                                  "every name",
		"app -> a.org tcp 443":                      "neither a name nor an address",
		strings.Join(manyGroups, ",") + " -> a.org": "more than 256",
	} {
		if l, err := Parse(v); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%q: %v, %v; want an error with %q", v, l, err, why)
		}
	}
}

func TestContainerGetsEntriesOfItsGroups(t *testing.T) {
	l, err := Parse("all.example; app -> app.example; web -> web.example")
	if err != nil {
		t.Fatal(err)
	}
	for groups, want := range map[string]string{
		"":        "all.example",
		"db":      "all.example",
		"_app _":  "all.example",
		"app db":  "all.example; app -> app.example",
		"app web": l.String(),
	} {
		if got := l.For(strings.Fields(groups)).String(); got != want {
			t.Errorf("groups %q: %s, want %s", groups, got, want)
		}
	}
}
