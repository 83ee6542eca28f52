package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// `weft policy test` accepts a port written as for `weft explain`, and the commands point out a misspelled group.
func TestPolicyCommandsParsePortsAndNoteEmptyGroups(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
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
	for query, want := range map[string]string{
		"test front back:53/udp":             "allowed by allow web -> api udp 53 (network 73686f700000)\n",
		"test front back:53":                 "refused by policy=closed (network 73686f700000)\n",
		"test web dbs:5432":                  "allowed by allow web -> dbs tcp 5432 (network 73686f700000)\n# no container has group dbs\n",
		"show " + servetest.HexID("shop"):    "# from the options of the network\n# no container has group dbs\npolicy=closed\n",
		"show " + servetest.HexID("typo"):    "# no container has group lann (did you mean lan?)\n",
		"show " + servetest.HexID("sandbox"): "# outbound traffic: egress_allow=github.com\npolicy=open\n",
		"test agent 1.1.1.1": "refused by egress_allow (network 73616e64626f)\n" +
			"# tested a ping; for other traffic, add a protocol and a port, such as tcp 80\n",
	} {
		if out, _ := x.command(append([]string{"policy"}, strings.Fields(query)...)...); !strings.Contains(out, want) {
			t.Errorf("weft policy %s: %s\nwant %s", query, out, want)
		}
	}
}

// `weft policy set` reports what it opens, a change of egress_policy, and a restriction that the file omits.
func TestPolicySetReportsOpenedPolicyAndEgress(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	x.Network("shop", 6, `"com.docker.network.generic":{"egress_policy":"none"}`)
	file := filepath.Join(t.TempDir(), "policy")
	for _, c := range []struct{ text, want string }{
		{"policy=closed", "- policy=open\n+ policy=closed\n# egress_policy is still none; write that into the file, or egress_policy=any to open the network\n"},
		{"egress_policy=any\npolicy=closed", "- egress_policy=none\n+ egress_policy=any\n"},
		{"policy=closed", ""},
		{"deny * -> host", "- policy=closed\n+ deny * -> host\n+ policy=open\n" +
			"# policy is now open, and was closed: traffic is allowed unless a rule denies it; to keep it closed, write policy=closed\n"},
		{"policy=open", "- deny * -> host\n"},
	} {
		if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		out, _ := x.command("policy", "set", servetest.HexID("shop"), file)
		out, _, _ = strings.Cut(out, "# this policy ends with the network")
		if _, remark, _ := strings.Cut(out, "\n"); remark != c.want {
			t.Errorf("weft policy set, %s: %s\nwant %s", c.text, out, c.want)
		}
	}
}

// A network with published ports and a policy is removed and recreated. The test checks the messages of the commands
// until the lost policy is set again.
func TestPolicySetNotesClosedPortsOnRecreatedNetwork(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	file := filepath.Join(t.TempDir(), "policy")
	if err := os.WriteFile(file, []byte("policy=closed\nallow lan -> * tcp 80\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	says := func(want string, words ...string) {
		t.Helper()
		if out, _ := x.command(words...); !strings.Contains(out, want) {
			t.Errorf("weft %s: %s\nwant %s", words, out, want)
		}
	}
	x.Network("shop", 6, "")
	x.Connect("web", "shop", "10.6.0.2", "")
	place := publish.Place{Network: servetest.HexID("shop"), Endpoint: x.Containers["web"].Endpoints[0].ID, Named: true}
	request := publish.Request{Container: "web", Ports: []string{"8080:80"}, Endpoints: []publish.Place{place}}
	var answer publish.Answer
	if err := admin.Post(t.Context(), x.AdminSocket(), admin.PathPublish, request, &answer); err != nil {
		t.Fatal(err)
	}
	if !answer.SavedPorts || answer.NeedsSubnet.IsValid() {
		t.Errorf("the answer to weft publish: %+v", answer)
	}
	says("policy updated", "policy", "set", servetest.HexID("shop"), file)
	x.Must(t, "NetworkDriver.DeleteNetwork", `{"NetworkID":"`+servetest.HexID("shop")+`"}`)
	x.Network("again", 6, "")
	says("a network was removed with a policy of `weft policy set`", "status")
	says("closed until its policy of `weft policy set` is back", "status", "networks")
	says("# 8080:80/tcp of web opens at its next start: run `docker restart web`", "policy", "set", servetest.HexID("again"), file)
}

func TestPolicyCommandsNoteThatEngineEgressBypassesPolicy(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	x.Network("shop", 6, `"com.docker.network.generic":{"egress":"engine"}`)
	file := filepath.Join(t.TempDir(), "policy")
	if err := os.WriteFile(file, []byte("deny web -> db"), 0o600); err != nil {
		t.Fatal(err)
	}
	shop := servetest.HexID("shop")
	for _, words := range [][]string{{"policy", "set", shop, file}, {"policy", "show", shop}} {
		if out, _ := x.command(words...); !strings.Contains(out, "traffic to the outside bypass this policy") {
			t.Errorf("weft %s: %s", words, out)
		}
	}
}

// `weft policy set` names the containers whose default route is that of another policy, until they restart.
func TestPolicySetNamesContainersToRestartForDNS(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	file := filepath.Join(t.TempDir(), "policy")
	set := func(text, want string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		out, _ := x.command("policy", "set", servetest.HexID("shop"), file)
		if !strings.Contains(out, want) || strings.Count(out, "docker restart") != strings.Count(want, "docker restart") {
			t.Errorf("weft policy set, %s: %s\nwant %s", text, out, want)
		}
	}
	x.Network("shop", 6, "")
	x.Connect("early", "shop", "10.6.0.2", "")
	set("egress_policy=lan", "policy updated")
	set("egress_policy=none", "still leave until they restart: run `docker restart early`")
	x.Connect("late", "shop", "10.6.0.3", "")
	set("deny * -> any", "still leave until they restart: run `docker restart early`")
	set("egress_policy=any", "their DNS queries can then leave too: run `docker restart late`")
}
