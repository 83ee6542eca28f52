package policy

import (
	"strings"
	"testing"
)

func TestOnlyNewPolicyIsRefusedForForeignKeywordsAndSites(t *testing.T) {
	for text, advice := range map[string]string{
		"deny * -> wan":                                       "write internet",
		"deny WAN -> web tcp 22":                              "write internet",
		"deny * -> db,all":                                    "write any",
		"deny * -> outside":                                   "write internet",
		"policy=closed; allow web -> world":                   "write internet",
		"deny * -> tracker.example.com":                       "egress_allow",
		"policy=closed; allow app -> api.example.com tcp 443": "egress_allow",
		"deny * -> example.xn--p1ai":                          "egress_allow",

		"deny * -> api.v2":                       "",
		"deny shop.web -> db":                    "",
		"policy=closed; allow public -> shop.db": "",
	} {
		_, err := ParseFile([]byte(text))
		if (err == nil) != (advice == "") || err != nil && !strings.Contains(err.Error(), advice) {
			t.Errorf("%s: got %v, want %q", text, err, advice)
		}
		if _, err := Parse(text); err != nil {
			t.Errorf("%s, stored: %v", text, err)
		}
	}
}

func TestRuleWithURLOrWildcardPointsToEgressAllow(t *testing.T) {
	for _, site := range []string{"*.example.com", "example.com.", "https://example.com", "http://example.com/ads"} {
		if _, err := ParseRules("* -> " + site); err == nil || !strings.Contains(err.Error(), "egress_allow") {
			t.Errorf("%s: got %v, want advice to use egress_allow", site, err)
		}
	}
}
