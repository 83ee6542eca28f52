package savedrules

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// saved is a ruleset in which a minus marks the lines of weft's.
const saved = `flush ruleset
# table inet weft {
-table inet weft {
-	chain forward {
-		accept comment "weft 0 }"
-	}
-}
table inet weft_extra {
	chain FORWARD {
		meta mark & 0x10000000 == 0x10000000 counter accept comment "weft"
	}
}
table ip filter {
	chain FORWARD {
-		mark and 0x10000000 == 0x10000000 ct state established  counter packets 0 bytes 0 accept
-		mark and 0x10000000 == 0x10000000 comment "weft" counter packets 0 bytes 0 accept
-		meta mark & 0x10000000 == 0x10000000 counter packets 0 bytes 0 accept comment "weft_lab"
		iifname "eth1" counter packets 0 bytes 0 drop
	}
	chain INPUT {
		mark and 0x10000000 == 0x10000000 counter packets 0 bytes 0 accept
	}
}
-table netdev weft_lab {
-	chain wfs0.host {
-		fwd to "wfs0" comment "weft host 2 0"
-	}
-}
-table inet weft.records {
-}
`

func TestRemedyKeepsCopyAndDeletesOnlyRulesOfWeft(t *testing.T) {
	ns := netnstest.New(t)
	var before, after string
	for line := range strings.Lines(saved) {
		line, ours := strings.CutPrefix(line, "-")
		before += line
		if !ours {
			after += line
		}
	}
	root := t.TempDir()
	const name = "it's $saved.nft"
	ns.Exec("sh", "-ec", `cd "$0"; mkdir -p etc/nftables.d; printf %s "$2" >target; ln -s ../../target "etc/nftables.d/$1"`, root, name, before)
	files := Find(root)
	if len(files) != 1 || !files[0].Has("weft_lab") || files[0].Has("weft_extra") {
		t.Fatalf("found %+v", files)
	}
	for range 2 {
		ns.Exec("sh", "-c", strings.ReplaceAll(files[0].Remedy(), "/etc/", root+"/etc/"))
	}
	for path, want := range map[string]string{"target": after, "etc/" + name + ".with-weft.~1~": before} {
		if got, err := os.ReadFile(filepath.Join(root, path)); string(got) != want {
			t.Errorf("%s: %v\n%s", path, err, got)
		}
	}
	if files := Find(root); len(files) > 0 {
		t.Errorf("after the remedy: %+v", files)
	}
}

func TestReformattedTablesAreLeftToAnEditor(t *testing.T) {
	for table, wantSed := range map[string]bool{
		"table inet weft { # handle 3\r\n}\r\n": true,
		"table inet weft { }\n":                 false,
		"table inet weft {\n":                   false,
		"  table inet weft {\n  }\n":            false,
		"table inet weft {\nchain c {\n}\n}\n":  false,
	} {
		f := parse(table + "table inet mine {\n}\n")
		if !f.Has("weft") || strings.Contains(f.Remedy(), "sed") != wantSed {
			t.Errorf("%q: %+v: %s", table, f, f.Remedy())
		}
	}
}

// Whether a chain on a missing link loads depends on the kernel.
func TestBootErrorAgreesWithHostThatHasOnlyItsCard(t *testing.T) {
	for _, device := range []string{`device "eth0"`, `devices = { eth0 }`, `device "eth0.20"`} {
		for _, rule := range []string{"accept", `fwd to "wfs0"`} {
			text := "table netdev weft {\n chain c { type filter hook egress " + device + " priority 0; " + rule + "; }\n}\n"
			booted := netnstest.New(t)
			booted.Exec("ip", "link", "add", "eth0", "type", "veth")
			_, refused := booted.Output("nft", text)
			got, err := parse(text).BootError(t.Context(), []string{"eth0"})
			if err != nil || (got != "") != (refused != nil) {
				t.Errorf("%s: got %q, %v; the host: %v", text, got, err, refused)
			}
		}
	}
}

func TestBareAcceptInForwardIsReportedAndNamedInRemedy(t *testing.T) {
	for _, x := range []struct {
		table, chain, rule string
		open               bool
	}{
		{"ip filter", "FORWARD", "  counter packets 0 bytes 0 accept", true},
		{"ip6 filter", "FORWARD", "counter accept\r", true},
		{"ip filter", "FORWARD", "counter packets 7 bytes 420 accept # handle 4", true},
		{"ip filter", "FORWARD", `iifname "docker0" counter accept`, false},
		{"ip filter", "FORWARD", `counter accept comment "router"`, false},
		{"ip filter", "FORWARD", "# counter accept", false},
		{"ip filter", "INPUT", "counter accept", false},
		{"inet filter", "FORWARD", "counter accept", false},
	} {
		filter := "table " + x.table + " {\n\tchain " + x.chain + " {\n\t\t" + x.rule + "\n\t}\n}\n"
		if parse(filter).Has("weft") {
			t.Errorf("%+v: counts as weft's in a file without its tables", x)
		}
		f := parse(filter + "table inet weft {\n}\n")
		remedy := f.Remedy()
		if f.ForwardsEverything() != x.open || strings.Contains(remedy, "each bare") != x.open || strings.Contains(remedy, "sed ") == x.open {
			t.Errorf("%+v: forwards everything: %t; remedy: %s", x, f.ForwardsEverything(), remedy)
		}
	}
}
