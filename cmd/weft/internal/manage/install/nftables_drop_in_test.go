package install

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// savedRuleset is a ruleset in which a minus marks the lines of weft's.
const savedRuleset = `flush ruleset
# table inet weft {
table inet owner {
	chain input {
		type filter hook input priority filter; policy drop;
		tcp dport { 22, 80 } accept comment "weft { too"
	}
}
-table inet weft { # handle 3
-	set bridges {
-		type ifname
-		elements = { "wfb1",
-			     "wfb2" }
-	}
-
-	chain forward {
-		accept comment "weft 0 }"
-	}
-}
table inet weft_extra {
	chain FORWARD {
		counter accept comment "weft"
	}
}
table ip filter {
	chain FORWARD {
-		mark and 0x10000000 == 0x10000000 counter packets 0 bytes 0 accept
-		counter packets 0 bytes 0 accept comment "weft"
-		meta mark & 0x10000000 == 0x10000000 counter packets 0 bytes 0 accept comment "weft_lab"
		iifname "eth1" counter packets 0 bytes 0 drop
	}
	chain INPUT {
		mark and 0x10000000 == 0x10000000 counter packets 0 bytes 0 accept
	}
}
-table netdev weft_lab {
-	chain wfv1.out {
-		type filter hook ingress device "wfv1" priority filter; policy accept;
-		fwd to "wfx1" comment "weft fast 2 0"
-	}
-}
-table inet weft.records {
-}
`

func writeTestFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func wantFileText(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); string(got) != want {
		t.Errorf("%s: %v\n%s", path, err, got)
	}
}

func TestOwnersTablesLoadFromCopyOfSavedRuleset(t *testing.T) {
	booted := netnstest.New(t)
	saved := regexp.MustCompile(`(?m)^-`).ReplaceAllString(savedRuleset, "")
	want := regexp.MustCompile(`(?m)^-.*`).ReplaceAllString(savedRuleset, "")
	etc, copies := t.TempDir(), filepath.Join(t.TempDir(), "copies")
	file, dir, plain := filepath.Join(etc, "nftables.conf"), filepath.Join(etc, "nftables.d"), filepath.Join(etc, "plain.nft")
	writeTestFile(t, file, saved)
	writeTestFile(t, plain, "flush ruleset\n")
	writeTestFile(t, filepath.Join(dir, "other.nft"), "table inet other { }\n")
	if err := os.Symlink(file, filepath.Join(dir, "it's linked.nft")); err != nil {
		t.Fatal(err)
	}
	if _, err := booted.Output("nft", "-f", file); err == nil {
		t.Fatal("the saved ruleset loads without weft's links")
	}

	booted.Exec("sh", "-c", dropInScriptText, "weft.sh", copies, filepath.Join(etc, "missing"), plain, file, dir)
	wantFileText(t, file, saved)
	wantFileText(t, copies+file, want)
	wantFileText(t, filepath.Join(copies+dir, "it's linked.nft"), want)
	wantFileText(t, filepath.Join(copies+dir, "other.nft"), "table inet other { }\n")
	if exists(copies + plain) {
		t.Error("a file without weft's rules has a copy")
	}
	booted.Exec("nft", "-f", copies+file)
	booted.Exec("nft", "list", "chain", "inet", "owner", "input")
}

func TestTableThatSharesLineWithOthersStaysInCopy(t *testing.T) {
	ns := netnstest.New(t)
	file, copies := filepath.Join(t.TempDir(), "nftables.conf"), filepath.Join(t.TempDir(), "copies")
	for _, text := range []string{
		"table inet weft { }; table inet owner {\n}\n",
		"table inet weft {\n}; table inet owner {\n}\n",
		"table inet weft {\n}; table inet owner { }\n",
		"table inet weft {\ntable inet owner {\n}\n",
	} {
		writeTestFile(t, file, text)
		ns.Exec("sh", "-c", dropInScriptText, "weft.sh", copies, file)
		wantFileText(t, copies+file, text)
	}
}

func TestNftablesDropInIsInstalledOnceAndRemoved(t *testing.T) {
	d := NftablesDropIn{Root: t.TempDir()}
	if len(d.Install()) > 0 {
		t.Error("a host without systemd gets the drop-in")
	}
	writeTestFile(t, filepath.Join(d.Root, "run/systemd/system/some.service"), "")
	writeTestFile(t, filepath.Join(d.Root, "etc/systemd/system/some.service"), "")
	run := func(list []steps.Step) {
		t.Helper()
		for _, s := range list {
			if strings.HasPrefix(s.Line, "systemctl") {
				continue
			}
			if err := s.Do(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	run(d.Install())
	wantFileText(t, d.file(), dropInText)
	if list := d.Install(); len(list) > 0 {
		t.Errorf("a second installation has %d steps", len(list))
	}
	run(d.Uninstall())
	if exists(filepath.Dir(d.file())) {
		t.Error("the directory is left")
	}

	writeTestFile(t, filepath.Join(filepath.Dir(d.file()), "weft.sh"), "")
	if err := os.Symlink(os.DevNull, d.file()); err != nil {
		t.Fatal(err)
	}
	if len(d.Install())+len(d.Uninstall()) > 0 {
		t.Error("there are steps in spite of the mask")
	}
}
