package doctor

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/health"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/savedrules"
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
	file := savedRuleset{savedrules.Find(root)[0], "Interface does not exist"}
	got := checkSavedRulesets(Facts{savedRulesets: []savedRuleset{file}})
	if len(got) != 2 || got[0].Code != health.FirewallSaved || got[1].Code != health.ForwardOpen {
		t.Errorf("got %+v", got)
	}
}
