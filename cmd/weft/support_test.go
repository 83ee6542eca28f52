package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// The archive of `weft support` has what a bug report needs, and no secret, whichever setting contains it.
func TestSupportArchiveHasDiagnosticsButNoSecrets(t *testing.T) {
	t.Parallel()
	ns := netnstest.Enter(t)
	ns.Exec("sh", "-ec", "ip link add lan0 type bridge; ip link set lan0 address 52:54:00:ab:cd:ef up; ip addr add 198.18.5.5/24 dev lan0")
	const secret = "hunter2-correct-horse"
	for name, env := range map[string][]string{
		"works": {"SECRET=" + secret, "METRICS=127.0.0.1:9101"},
		"mistake": {"SECRET=" + secret, "STORE_USER=root", "STORE_PASSWORD=" + secret,
			"STORE=etcd://root:1&" + secret + "@198.18.5.9:2379", "METRICS=127.0.0.1:9102"},
	} {
		dir := t.TempDir()
		statusOf(t, servetest.Start(t, dir, env...))
		path := filepath.Join(t.TempDir(), "report.tar.gz")
		code, out, errs := weftIn(t, ns, "support", "--mask", "--socket", filepath.Join(dir, daemon.AdminSocket), path)
		if code != 0 || !strings.HasPrefix(out, path+" has ") {
			t.Fatalf("%s: exit %d, %s%s", name, code, out, errs)
		}
		files := servetest.Unpack(t, path)
		for file, want := range map[string]string{
			"doctor.txt": "checked: kernel", "doctor.json": `"findings"`, "plugin1-status.json": `"phase"`,
			"plugin1-settings.json": `"METRICS": "127.0.0.1:910`,
			"plugin1-log.txt":       "listening", "links.txt": "lan0", "addresses.txt": "inet address-", "routes.txt": "dev lan0", "version.txt": "weft " + version,
		} {
			if !strings.Contains(files[file], want) {
				t.Errorf("%s: %s has no %q:\n%s", name, file, want, files[file])
			}
		}
		for file, text := range files {
			for _, s := range []string{secret, "hunter2", "52:54:00:ab:cd:ef", "198.18.5.5"} {
				if strings.Contains(text, s) {
					t.Errorf("%s: %s has %s:\n%s", name, file, s, text)
				}
			}
		}
		if code, _, errs := weftIn(t, ns, "support", "--socket", "/none", path); code != 1 || !strings.Contains(errs, "exists") {
			t.Errorf("it overwrites a file: exit %d, %s", code, errs)
		}
	}
}
