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

// wantOutput runs a command, and checks its exit code and a part of its output.
func (x *projectHost) wantOutput(code int, want string, args ...string) {
	x.t.Helper()
	if out, got := x.command(args...); got != code || !strings.Contains(out, want) {
		x.t.Errorf("%q: exit code %d, want %d and %q:\n%s", args, got, code, want, out)
	}
}

// wantLostPolicies checks which networks the findings about waiting policies name.
func (x *projectHost) wantLostPolicies(want ...string) {
	x.t.Helper()
	out, _ := x.command("status", "--json")
	var h hoststatus.Host
	if err := json.Unmarshal([]byte(out), &h); err != nil {
		x.t.Fatalf("%v: %s", err, out)
	}
	var got []string
	for _, f := range h.Findings() {
		if f.Code == health.PolicyLost {
			got = append(got, strings.TrimPrefix(f.Subject, "network "))
		}
	}
	if !slices.Equal(got, want) {
		x.t.Errorf("the findings are about %q, want %q", got, want)
	}
}

func TestPolicyOfHandMadeNetworkIsReportedOnlyForItsNamesake(t *testing.T) {
	t.Parallel()
	x := newProjectHost(t)
	x.up("shop", 6, "")
	x.setPolicy("shop", "policy=closed")
	x.down("shop")
	x.up("blog", 6, "")
	x.wantLostPolicies()
	x.wantOutput(1, "-o policy_name=shop", "network", "create", "shop", "--dry-run", "-o", "deny=a -> b")
	x.wantOutput(0, "docker network create", "network", "create", "shop", "--dry-run", "-o", "policy=closed")
	x.wantOutput(0, "docker network create", "network", "create", "shop", "--dry-run", "-o", "policy_name=shop")
	x.up("shop", 7, "")
	x.wantLostPolicies("shop")

	x.wantOutput(0, "these policies wait: shop", "policy", "forget", "sohp")
	x.wantOutput(0, "deleted on this host; it was:\npolicy=closed\n", "policy", "forget", "shop")
	x.wantLostPolicies()
	x.wantOutput(0, "has the policy of its options already", "policy", "forget", "shop")
}

func TestPolicyWithoutNetworkNeedsCreate(t *testing.T) {
	t.Parallel()
	x := newProjectHost(t)
	x.up("blog", 6, "")
	name, file := x.id("blog")[:2], filepath.Join(t.TempDir(), "policy") // A name may look like the start of an ID.
	if err := os.WriteFile(file, []byte("policy=closed\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	x.wantOutput(2, "add --create", "policy", "set", "shop", file)
	x.wantOutput(2, "is not the name of a policy", "policy", "set", "--create", "my shop", file)
	x.wantOutput(0, "would be stored", "policy", "set", "--create", "--dry-run", name, file)
	x.wantOutput(0, "has no stored policy", "policy", "show")
	x.wantOutput(0, "policy "+name+": stored", "policy", "set", "--create", name, file)
	x.wantOutput(0, "policy "+name+": stored", "policy", "set", name, file)
	x.wantOutput(0, "no network of this host has this policy\npolicy=closed\n", "policy", "show", name)
	x.wantOutput(0, "# from the options of the network", "policy", "show", "blog")

	x.up("shop", 7, `"com.docker.network.generic":{"policy_name":"`+name+`"}`)
	x.wantOutput(0, "network shop: policy unchanged", "policy", "set", name, file)
	x.wantOutput(0, name+"      shop", "policy", "show")
	x.wantOutput(1, "no other policy to return to", "policy", "forget", "shop", "--yes")
	x.wantOutput(1, "weft policy set shop FILE", "policy", "suggest", "shop", "--compose")
}

func TestPolicyShowPrintsFileThatSetReads(t *testing.T) {
	t.Parallel()
	x := newProjectHost(t)
	x.up("shop", 6, `"com.docker.network.generic":{"policy":"closed","allow":"lan -> web tcp 80; web -> internet"}`)
	out, _ := x.command("policy", "show", "shop")
	file := filepath.Join(t.TempDir(), "policy")
	if err := os.WriteFile(file, []byte(out), 0o600); err != nil {
		t.Fatal(err)
	}
	x.wantOutput(0, "network shop: policy unchanged", "policy", "set", "shop", file)
}

func TestPolicyForgetNamesOpenedPathsAndAsks(t *testing.T) {
	t.Parallel()
	x := newProjectHost(t)
	x.up("shop", 6, "")
	x.setPolicy("shop", "deny web -> db tcp 80")
	x.wantOutput(1, "web   db  all but tcp 80  all\n", "policy", "forget", "shop")
	x.wantOutput(0, "# from weft policy set", "policy", "show", "shop")
	x.wantOutput(0, "its options decide again\n- deny web -> db tcp 80\n", "policy", "forget", "shop", "--yes")
	x.wantOutput(0, "# from the options of the network", "policy", "show", "shop")
	x.wantOutput(0, "has no stored policy", "policy", "show")
}

func TestPolicyForgetDeletesWaitingPolicyBesideNamesakeWithAnother(t *testing.T) {
	t.Parallel()
	x := newProjectHost(t)
	x.up("blog", 7, "")
	x.setPolicy("blog", "policy=closed")
	x.down("blog")
	x.up("shop", 6, "")
	x.setPolicy("shop", "policy=closed")
	x.down("shop")
	x.up("shop", 6, `"com.docker.network.generic":{"policy_name":"blog"}`)
	x.wantOutput(0, "policy shop: deleted", "policy", "forget", "shop")
}
