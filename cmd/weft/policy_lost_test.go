package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// projectHost creates and removes networks as Compose does: the name stays, and the ID changes.
type projectHost struct {
	*testHost
	created int
	keys    map[string]string // the argument of servetest.HexID, by network name
}

func newProjectHost(t *testing.T) *projectHost {
	t.Helper()
	return &projectHost{testHost: newTestHost(t), keys: map[string]string{}}
}

func (x *projectHost) id(name string) string { return servetest.HexID(x.keys[name]) }

func (x *projectHost) up(name string, subnet int, options string) {
	x.t.Helper()
	x.created++
	x.keys[name] = fmt.Sprint(x.created, "net")
	x.Network(x.keys[name], subnet, options)
	x.NetworkNames.Store(x.id(name), name)
}

func (x *projectHost) down(name string) {
	x.t.Helper()
	x.Must(x.t, "NetworkDriver.DeleteNetwork", `{"NetworkID":"`+x.id(name)+`"}`)
	x.NetworkNames.Delete(x.id(name))
}

func (x *projectHost) setPolicy(network, text string) {
	x.t.Helper()
	file := filepath.Join(x.t.TempDir(), "policy")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		x.t.Fatal(err)
	}
	if out, code := x.command("policy", "set", network, file); code != 0 {
		x.t.Fatal(out)
	}
}

// wantAdviceFor checks which networks the commands for lost policies would change.
func (x *projectHost) wantAdviceFor(want ...string) {
	x.t.Helper()
	out, _ := x.command("status", "--json")
	var h hoststatus.Host
	if err := json.Unmarshal([]byte(out), &h); err != nil {
		x.t.Fatalf("%v: %s", err, out)
	}
	var got []string
	for _, f := range h.Findings() {
		if f.Code == health.PolicyLost {
			_, arguments, _ := strings.Cut(f.Do, "| weft policy set ")
			got = append(got, strings.TrimSuffix(arguments, " -"))
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		x.t.Errorf("the advice sets the policies of %q, want %q", got, want)
	}
}

func TestLostPolicyFollowsNetworkName(t *testing.T) {
	t.Parallel()
	x := newProjectHost(t)
	x.up("shop", 6, "")
	x.Connect("web", x.keys["shop"], "10.6.0.2", "")
	place := publish.Place{Network: x.id("shop"), Endpoint: x.Containers["web"].Endpoints[0].ID, Named: true}
	request := publish.Request{Container: "web", Ports: []string{"8080:80"}, Endpoints: []publish.Place{place}}
	if err := admin.Post(t.Context(), x.AdminSocket(), admin.PathPublish, request, new(publish.Answer)); err != nil {
		t.Fatal(err)
	}
	x.setPolicy("shop", "policy=closed")
	x.down("shop")
	x.up("blog", 6, "")
	x.wantAdviceFor()
	x.up("shop", 7, "")
	x.wantAdviceFor("shop")

	t.Log("the other project's own policy does not end the warning")
	x.setPolicy("blog", "deny * -> host")
	x.down("blog")
	x.up("blog", 8, "")
	x.wantAdviceFor("blog", "shop")

	t.Log("the same policy in the options ends it")
	x.down("shop")
	x.up("shop", 7, `"com.docker.network.generic":{"policy":"closed"}`)
	x.wantAdviceFor("blog")

	t.Log("an open policy ends it for good, and leaves no record")
	x.setPolicy("blog", "policy=open")
	x.wantAdviceFor()
	x.down("blog")
	x.up("blog", 9, "")
	x.wantAdviceFor()
	x.Stop(t)
	for _, r := range recordsOf(t, filepath.Join(x.StateDir, "weft.db")) {
		if strings.Contains(string(r.Value), `"blog"`) {
			t.Errorf("record %s is left: %s", r.Key, r.Value)
		}
	}
}

func TestLostPolicyWithoutUsableNameLeavesChoiceOfNetworkToUser(t *testing.T) {
	t.Parallel()
	x := newProjectHost(t)
	x.up("my shop", 6, "")
	x.setPolicy("my shop", "policy=closed")
	x.down("my shop")
	x.up("blog", 6, "")
	x.wantAdviceFor()
	x.down("blog")
	x.up("my shop", 6, "")
	x.wantAdviceFor("NETWORK")
}

func TestPolicyForgetSaysThatExistingNetworkKeepsPolicy(t *testing.T) {
	t.Parallel()
	x := newProjectHost(t)
	forget := func(wantKept bool) {
		t.Helper()
		out, code := x.command("policy", "forget", "shop")
		if code != 0 || strings.Contains(out, "keeps its policy") != wantKept {
			t.Errorf("exit code %d: %s", code, out)
		}
	}
	x.up("shop", 6, "")
	x.setPolicy("shop", "policy=closed")
	x.down("shop")
	x.up("shop", 6, "")
	x.setPolicy("shop", "policy=closed")
	forget(true)

	x.down("shop")
	forget(false)
	x.up("shop", 6, "")
	x.wantAdviceFor()
}
