package doctor

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/store"
)

func TestOnlyMissingRightsGetAdviceToBeRoot(t *testing.T) {
	for why, want := range map[string]string{
		"DHCP on lan0: the link has no carrier; check the cable": "connect that interface",
		"list tables: operation not permitted":                   "run this as root",
		"query the engine: timeout":                              "remove the cause",
	} {
		wantAdvice(t, checkUnread(Facts{Unread: []string{why}}), want)
	}
}

func TestAdviceForTruncatedStoreHasItsPathOnTheHost(t *testing.T) {
	path := filepath.Join(t.TempDir(), "weft.db")
	db, err := store.Open(path, store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	for _, size := range []int64{9000, 5000, 100, 0} {
		if err := os.Truncate(path, size); err != nil {
			t.Fatal(err)
		}
		_, err := store.Open(path, store.Options{})
		if err == nil {
			t.Fatalf("a file of %d bytes opens", size)
		}
		p := Plugin{Socket: "/state/admin.sock", Host: hoststatus.Host{Phase: hoststatus.Failed, Error: err.Error()}}
		wantAdvice(t, checkPlugins(Facts{Plugins: []Plugin{p}}), "restore the file from a backup; or type `mv /state/weft.db /state/weft.db.damaged`")
	}
}

func TestAdviceForDamagedFileOfThisBootNamesNoBackup(t *testing.T) {
	host := hoststatus.Host{Phase: hoststatus.Failed, Error: "open store /data/run-1a-2b.db: " + store.ErrDamaged.Error()}
	wantAdvice(t, host.Findings(), "move that file away")
	wantAdvice(t, checkPlugins(Facts{Plugins: []Plugin{{Socket: "/state/admin.sock", Host: host}}}),
		"type `mv /state/run-1a-2b.db /state/run-1a-2b.db.damaged`, then `weft set --restart`, then `weft network restore`")
}

// btrfs has no limit for inodes.
func TestFullDiskReportsOnlyWhatIsScarce(t *testing.T) {
	for want, p := range map[string]Plugin{
		"3 MiB are left":    {Bytes: 3 << 20, Inodes: 1 << 62},
		"7 inodes are left": {Bytes: 1 << 40, Inodes: 7},
	} {
		p.Files = hostinfo.Files{Limit: 1024}
		if list := checkResources(Facts{Plugins: []Plugin{p}}); len(list) != 1 || list[0].Detail != want {
			t.Errorf("found %v, want %q", list, want)
		}
	}
}
