package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

func TestUninstallPrintsCommandThatCleansSavedRuleset(t *testing.T) {
	const users = "table inet filter {\n}\n"
	const saved = "table netdev weft {\n\tchain wfs0.host {\n\t\tfwd to \"wfs0\"\n\t}\n}\n" + users
	ns := netnstest.Enter(t)
	root := t.TempDir()
	ns.Exec("sh", "-ec", `mkdir "$0/etc"; printf %s "$1" >"$0/etc/nftables.conf"`, root, saved)

	c := servetest.Command("uninstall")
	c.Env = append(c.Env, rootSetting+"="+root)
	code, _, errs := servetest.Run(t, c)
	_, remedy, found := strings.Cut(errs, "as root, type: ")
	if code != 0 || !found {
		t.Fatalf("exit status %d: %s", code, errs)
	}
	ns.Exec("sh", "-c", strings.ReplaceAll(remedy, "/etc/", root+"/etc/"))
	for name, want := range map[string]string{"nftables.conf": users, "nftables.conf.with-weft": saved} {
		if got, err := os.ReadFile(filepath.Join(root, "etc", name)); string(got) != want {
			t.Errorf("%s: %v\n%s", name, err, got)
		}
	}
}
