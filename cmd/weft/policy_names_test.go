package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/servetest"
)

// writeTempFile writes a text into a new file, and returns its path.
func writeTempFile(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestPolicySetRefusesToCutServicesThatAreNoGroups(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	shop := servetest.HexID("shop")
	x.Network("shop", 6, "")
	x.Connect("jobs", "shop", "10.6.0.2", "")
	x.Connect("redis", "shop", "10.6.0.3", `"group":"shop_cache"`)
	x.Containers["jobs"].Service = "worker"
	x.Containers["redis"].Service = "cache"
	for _, c := range []struct {
		policy, says, inEffect string
		code                   int
	}{
		{"policy=closed; allow worker -> cache tcp 6379", "such as cache, worker; run `sudo weft policy init`", "policy=open", 1},
		{"policy=closed; allow * -> cache tcp 6379", "write their groups instead: shop_cache", "policy=open", 1},
		{"deny worker -> lan", "# rules name groups, not services or containers such as worker", "deny worker -> lan", 0},
		{"policy=closed; allow * -> later", "# no container has group later", "allow * -> later", 0},
	} {
		out, code := x.command("policy", "set", shop, writeTempFile(t, c.policy))
		if code != c.code || !strings.Contains(out, c.says) {
			t.Errorf("%s: exit code %d: %s\nwant %d: %s", c.policy, code, out, c.code, c.says)
		}
		if out, _ := x.command("policy", "show", shop); !strings.Contains(out, c.inEffect) {
			t.Errorf("after %s: %s\nwant %s", c.policy, out, c.inEffect)
		}
	}
}

func TestPolicyShowNamesTheStepForServicesInTheRules(t *testing.T) {
	t.Parallel()
	x := newTestHost(t)
	x.Network("shop", 6, `"com.docker.network.generic":{"policy":"closed","allow":"lan -> web tcp 80"}`)
	x.Connect("shop-web-1", "shop", "10.6.0.2", "")
	if out, _ := x.command("policy", "show", servetest.HexID("shop")); !strings.Contains(out, "weft policy init") {
		t.Error(out)
	}
}
