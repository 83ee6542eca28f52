package statefiles

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestMissingNamesOnlyFilesThatAreNeeded(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "servers"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "servers/known.token"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ url, warning, want string }{
		{"https://known:8443", "", ""},
		{"https://known", "its certificate is from an unknown authority", `install -Dm600 ipam.crt "/state/servers/known.crt"`},
		{"https://New/weft", "", `install -Dm600 ipam.token "/state/servers/new.token"; install -Dm600 ipam.crt "/state/servers/new.crt"`},
		{"unix:ipam.sock", "", `start weft-ipam with --listen unix:"/state/ipam.sock"`},
	} {
		pool := poolstatus.Pool{Server: &poolstatus.Server{URL: c.url, Warning: c.warning}}
		needs := Of(nil, []poolstatus.Pool{pool, pool, {}})
		needs.AddPool(nil)
		needs.AddPool(map[string]string{"server": c.url})
		var commands []string
		for _, finding := range Dir(dir).Missing(needs) {
			commands = append(commands, strings.ReplaceAll(finding.Do, dir, "/state"))
		}
		if got := strings.Join(commands, "; "); got != c.want {
			t.Errorf("%s: got %s, want %s", c.url, got, c.want)
		}
	}
}

func TestOpenVSwitchRemedyStartsRelayIfHostHasOne(t *testing.T) {
	dir := Dir(filepath.Join(t.TempDir(), "plugins/4f2a/propagated-mount"))
	for relay, want := range map[bool]string{false: "ovs-vsctl ", true: "systemctl enable --now weft-ovsdb@4f2a"} {
		needs := Of(nil, nil)
		needs.Relay = relay
		needs.AddNetwork(map[string]string{"bridge": "ovs:br0"})
		if got := dir.Missing(needs); len(got) != 1 || !strings.HasPrefix(got[0].Do, want) {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}
