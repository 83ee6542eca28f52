package policy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/input/inputtest"
)

const shopPolicy = "policy=closed\nallow lan -> web tcp 80\nallow web -> db\ndeny db -> any\n"

func TestParseFileAcceptsCommonEditorEncodings(t *testing.T) {
	for form, data := range inputtest.Files("# shop\n" + shopPolicy) {
		p, err := ParseFile(data)
		if err != nil || p.String() != shopPolicy {
			t.Errorf("%s: got %q, %v", form, p, err)
		}
	}
}

func TestCommentEndsAtSoftLineBreak(t *testing.T) {
	for _, lineBreak := range []string{"\u2028", "\u2029", "\u0085", "\v"} {
		p, err := ParseFile([]byte("policy=open\n# no LAN" + lineBreak + "deny db -> lan\n"))
		if err != nil || len(p.Deny) != 1 {
			t.Errorf("%q: got %q, %v", lineBreak, p, err)
		}
	}
}

func TestParseFileAcceptsInformalSyntax(t *testing.T) {
	for _, text := range []string{
		"policy=closed\nallow=lan -> web tcp 80; web -> db # both\ndeny=db -> any",
		"policy = closed\nallow = lan -> web tcp 80; web -> db\ndeny = db -> any",
		"Policy=Closed\nAllow lan -> web TCP 80\nALLOW web -> db\nDeny db -> any",
		"  policy\tclosed\n\tallow\tlan -> web\ttcp 80\nallow\tweb\t->\tdb\ndeny\tdb -> any",
		"policy: closed\nallow: \"lan -> web tcp 80; web -> db\"\ndeny: 'db -> any'",
		"policy=closed; allow lan -> web tcp 80; web -> db; deny db -> any;",
		"policy=closed\nallow ; lan -> web tcp 80; web -> db\ndeny db -> any",
	} {
		p, err := ParseFile([]byte(text))
		if err != nil || p.String() != shopPolicy {
			t.Errorf("%q: got %q, %v", text, p, err)
		}
	}
}

func TestFileKeywordsAreValidGroupNames(t *testing.T) {
	p, err := ParseFile([]byte("policy=closed\nallow a -> b; deny -> b; policy , c -> b\nallow ::/0 -> b\nallow deny -> c"))
	want := "policy=closed\nallow a -> b\nallow deny -> b\nallow policy,c -> b\nallow ::/0 -> b\nallow deny -> c\n"
	if err != nil || p.String() != want {
		t.Errorf("got %q, %v", p, err)
	}
}

func TestUnambiguousProtocolListsAreAccepted(t *testing.T) {
	for _, ports := range []string{"udp 53 tcp", "icmp tcp 80", "tcp udp", "tcp 53 udp 53"} {
		if _, err := ParseFile([]byte("deny any -> web " + ports)); err != nil {
			t.Errorf("%s: %v", ports, err)
		}
	}
}

func TestRangesInPolicyFilesBecomeSubnets(t *testing.T) {
	p, err := ParseFile([]byte("deny * -> 10.99.0.200-10.99.0.208"))
	if want := "policy=open\ndeny * -> 10.99.0.200/29,10.99.0.208\n"; err != nil || p.String() != want {
		t.Errorf("got %q, %v", p, err)
	}
}

func TestInvalidPolicyFileErrorNamesTheCause(t *testing.T) {
	for text, cause := range map[string]string{
		"deny * -> 192.168.1":             "192.168.1.0/24",
		"deny 10.0.0.1-9 -> lan":          "neither side",
		"deny any -> web tcp,udp 53,5353": "write tcp 53,5353 udp 53,5353, or for all ports udp 53,5353 tcp",
		"deny any -> web tcp/udp 53":      "all ports of udp",
		"deny any -> web:80":              "write it as web tcp 80",
		"deny any -> web tcp 8000 - 8100": "without spaces",
		"deny 192.168.1.50/24 -> web":     "192.168.1.0/24 for the subnet, or 192.168.1.50 for one address",
		"deny\n":                          "line 1: no rule",
		"policy=open\ndeny: |\n  a -> b":  "line 2: | begins a block of YAML",
		"policy=open; web -> db":          "cannot start with",
		"[\n  {\"host\": \"h2\"}\n]\n":    "this is JSON, not a policy",
		"policy=“closed”":                 "smart quote",
		"policy=open\nPolicy=closed":      "appears twice",
		"deny web \x96> db":               "not in UTF-8",
		"deny web\xa0-> db":               "not in UTF-8",
	} {
		_, err := ParseFile([]byte(text))
		if err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: got %v, want %q", text, err, cause)
		}
	}
}

// People copy the lines of a policy file into the options of a Compose file.
func TestRuleWithKeywordOfPolicyFileIsRefusedWithAdvice(t *testing.T) {
	for _, keyword := range []string{"allow", "deny"} {
		_, err := ParseRules(keyword + " web -> db tcp 5432")
		if want := "without that word, under the option " + keyword; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", keyword, err, want)
		}
	}
}

func TestStoredPolicyWithTooManyRangesStillLoads(t *testing.T) {
	var text strings.Builder
	for i := range 200 {
		fmt.Fprintf(&text, "deny * -> 10.0.%d.1-254\n", i)
	}
	p, err := Parse(text.String())
	if err != nil || len(p.Misreads()) != 200 {
		t.Errorf("%d misreads, %v", len(p.Misreads()), err)
	}
}

func TestErrorsDoNotRepeatALongRule(t *testing.T) {
	var ports, groups strings.Builder
	for i := range 200 {
		fmt.Fprintf(&ports, ",%d", 1000+2*i)
		fmt.Fprintf(&groups, ",group%d", i)
	}
	for text, cause := range map[string]string{
		"policy=open\nallow web" + groups.String() + " -> db":              "the policy is open",
		"egress_policy=any\nallow web" + groups.String() + " -> internet":  "egress_policy=any",
		"policy=closed\nallow web -> db udp tcp 80" + ports.String():       "this means all ports",
		"policy=closed\nallow web -> db tcp " + strings.Repeat("8", 900e3): "is not a port",
		"deny web -> db:" + strings.Repeat("0", 900e3) + "80":              "has a port",
	} {
		_, err := ParseFile([]byte(text))
		if err == nil || !strings.Contains(err.Error(), cause) || len(err.Error()) > 400 {
			t.Errorf("%.50q: got %.500v, want a short error with %q", text, err, cause)
		}
	}
}
