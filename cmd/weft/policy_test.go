package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/servetest"
)

// TestPolicyWords: a port is written as for weft explain, and a misspelt group is noticed.
func TestPolicyWords(t *testing.T) {
	t.Parallel()
	x := newExplained(t)
	x.Network("shop", 6, `"com.docker.network.generic":{"policy":"closed","allow":"web -> dbs tcp 5432; web -> api udp 53"}`)
	x.Connect("front", "shop", "10.6.0.2", `"group":"web"`)
	x.Connect("back", "shop", "10.6.0.3", `"group":"api"`)
	x.Network("sandbox", 7, `"com.docker.network.generic":{"egress_allow":"github.com"}`)
	x.Connect("agent", "sandbox", "10.7.0.2", `"group":"agent"`)
	x.Network("typo", 8, `"com.docker.network.generic":{"allow":"web -> lann tcp 443","policy":"closed"}`)
	x.Connect("shy", "typo", "10.8.0.2", `"group":"web"`)
	if out, _ := x.command("status", "networks"); !strings.Contains(out, "\nnetwork 7479706f0000: no container has group lann (did you mean lan?)\n") {
		t.Errorf("weft status networks: %s", out)
	}
	for question, want := range map[string]string{
		"test front back:53/udp":             "allowed by allow web -> api udp 53 (network 73686f700000)\n",
		"test front back:53":                 "refused by policy=closed (network 73686f700000)\n",
		"test web dbs:5432":                  "allowed by allow web -> dbs tcp 5432 (network 73686f700000)\n# no container has group dbs\n",
		"show " + servetest.HexID("shop"):    "# from the options of the network\n# no container has group dbs\npolicy=closed\n",
		"show " + servetest.HexID("typo"):    "# no container has group lann (did you mean lan?)\n",
		"show " + servetest.HexID("sandbox"): "# what leaves the network: egress_allow=github.com\npolicy=open\n",
		"test agent 1.1.1.1":                 "refused by egress_allow (network 73616e64626f)\n# this was about a ping; for others, add a protocol and a port, as tcp 80\n",
	} {
		if out, _ := x.command(append([]string{"policy"}, strings.Fields(question)...)...); !strings.Contains(out, want) {
			t.Errorf("weft policy %s: %s\nwant %s", question, out, want)
		}
	}
}

// TestPolicySetLeaving: `weft policy set` reports a change of egress_policy, and a restriction that the file omits.
func TestPolicySetLeaving(t *testing.T) {
	t.Parallel()
	x := newExplained(t)
	x.Network("shop", 6, `"com.docker.network.generic":{"egress_policy":"none"}`)
	file := filepath.Join(t.TempDir(), "policy")
	for _, c := range []struct{ text, want string }{
		{"policy=closed", "# egress_policy is still none; to open the network, write egress_policy=any\n"},
		{"egress_policy=any", "# egress_policy is now any, and was none\n"},
		{"policy=closed", ""},
	} {
		if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		out, _ := x.command("policy", "set", servetest.HexID("shop"), file)
		if _, remark, _ := strings.Cut(out, "\n"); remark != c.want {
			t.Errorf("weft policy set, %s: %s\nwant %s", c.text, out, c.want)
		}
	}
}
