package policy

import (
	"strings"
	"testing"
)

func TestOutsideLimitsLeaveOutRulesBetweenContainers(t *testing.T) {
	for text, want := range map[string]string{
		"policy=open":                                        "",
		"deny web -> db\ndeny * -> * udp":                    "",
		"policy=closed\nallow " + OpenToOutside:              "",
		"policy=closed\nallow lan -> *\nallow internet -> *": "",
		"policy=closed\nallow web -> db":                     "policy=closed",
		"policy=closed\nallow lan -> *":                      "policy=closed",
		"policy=closed\nallow lan,internet -> web":           "policy=closed",
		"policy=closed\nallow lan,internet -> * tcp":         "policy=closed",
		"egress_policy=lan":                                  "egress_policy=lan",
		"allow web -> internet tcp 443":                      "egress_policy=none",
		"deny db -> any":                                     "deny db -> any",
		"deny host -> db\ndeny web -> 10.0.0.0/8":            "deny host -> db; deny web -> 10.0.0.0/8",
	} {
		p, err := Parse(text)
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		if got := strings.Join(p.OutsideLimits(), "; "); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
