package policy

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestWithinTellsWhetherPolicyOnlyCloses(t *testing.T) {
	const shop = "policy=closed;allow lan -> web tcp 80,81"
	for _, c := range []struct {
		p, q string
		want bool
	}{
		{shop, "policy=open", true},
		{"policy=open", shop, false},
		{"policy=closed;allow lan -> web tcp 80", shop, true},
		{"policy=closed;allow 192.168.1.0/24 -> web tcp 80", shop, true},
		{shop + ";deny * -> internet", shop, true},
		{"policy=closed;allow lan -> web tcp 80-82", shop, false},
		{"policy=closed;allow lan -> web", shop, false},
		{"policy=closed;allow lan -> * tcp 80", shop, false},
		{"policy=closed;allow 192.168.0.0/15 -> web tcp 80", shop, false},
		{"allow * -> internet tcp 443", "deny * -> lan", true},
		{"egress_policy=lan", "egress_policy=internet", false},
		{"allow web -> internet", "deny cam -> internet", false}, // A container can be in both groups.
		{"allow * -> 2a00:1::/64", "deny * -> lan", false},       // The prefix can be on a link of the host.
		{"allow * -> 2a00:1::/64", "egress_policy=internet", false},
		{"allow * -> 8.0.0.0/8", "egress_policy=internet", true},
	} {
		p, errP := Parse(strings.ReplaceAll(c.p, ";", "\n"))
		q, errQ := Parse(strings.ReplaceAll(c.q, ";", "\n"))
		if errP != nil || errQ != nil {
			t.Fatal(errP, errQ)
		}
		if got := p.Within(q); got != c.want {
			t.Errorf("%q within %q: %t, want %t", c.p, c.q, got, c.want)
		}
	}
}

func TestPolicyWithinAnotherAllowsNothingMore(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for range 1000 {
		p, q := random(r), random(r)
		if !p.Within(q) {
			continue
		}
		for _, groups := range [][]string{nil, {"a"}, {"a", "b"}, {"_b", "c"}} {
			allowedByQ := verdicts(q, groups)
			for i, allowed := range verdicts(p, groups) {
				if allowed && !allowedByQ[i] {
					t.Fatalf("groups %q: connection %d opens under\n%sin place of\n%s", groups, i, p, q)
				}
			}
		}
	}
}
