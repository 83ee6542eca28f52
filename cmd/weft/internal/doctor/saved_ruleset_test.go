package doctor

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/savedrules"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
)

func TestBootErrorDoesNotHideBareAccept(t *testing.T) {
	const saved = "table inet weft {\n}\ntable ip filter {\n chain FORWARD {\n  counter packets 0 bytes 0 accept\n }\n}\n"
	root := t.TempDir()
	if err := os.Mkdir(filepath.Join(root, "etc"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(root, "etc", "nftables.conf"), []byte(saved), 0o600); err != nil {
		t.Fatal(err)
	}
	file := savedRuleset{savedrules.Find(root)[0], "Interface does not exist", false}
	got := checkSavedRulesets(Facts{savedRulesets: []savedRuleset{file}})
	if len(got) != 2 || got[0].Code != health.FirewallSaved || got[1].Code != health.ForwardOpen {
		t.Errorf("got %+v", got)
	}
}

func TestSavedRulesetThatBootSkipsIsOnlyANote(t *testing.T) {
	root := t.TempDir()
	add := func(path, text string) {
		t.Helper()
		path = filepath.Join(root, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	want := func(when string, code health.Code) {
		t.Helper()
		file := savedrules.Find(root)[0]
		got := checkSavedRulesets(Facts{savedRulesets: []savedRuleset{{file, "Interface does not exist", file.SkippedAtBoot(root)}}})
		if len(got) != 1 || got[0].Code != code {
			t.Errorf("%s: got %+v", when, got)
		}
	}
	add("/etc/nftables.conf", "table netdev weft {\n}\n")
	add(savedrules.DropIn, "BindReadOnlyPaths=-/run/weft-nftables/etc/nftables.conf:/etc/nftables.conf\n")
	want("if another service loads the file", health.FirewallSaved)
	add("/etc/systemd/system/sysinit.target.wants/nftables.service", "")
	want("with the drop-in", health.FirewallReload)
	add(savedrules.DropIn, "")
	want("with a masked drop-in", health.FirewallSaved)
}
