package daemon

import (
	"path/filepath"
	"testing"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func TestGuardIsDroppedOnlyAtFirstStartAfterBoot(t *testing.T) {
	host := netnstest.Enter(t)
	host.Exec("sysctl", "-qw", "net.ipv4.ip_forward=0")
	log, _ := test.NewNullLogger()
	k, err := kernel.New(kernel.Config{Log: log})
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if _, err := k.Ensure(t.Context(), datapath.State{Forward4: true}); err != nil {
		t.Fatal(err)
	}
	host.Exec("sysctl", "-qw", "net.ipv4.ip_forward=1") // A boot erases weft's signature too.
	open := func() *store.Bolt {
		db, err := store.OpenBoot(filepath.Join(t.TempDir(), "test.db"), "a")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = db.Close() })
		return db
	}
	p := &components{kernel: k, weft: open()}
	for _, start := range []struct {
		name, boot string
		guarded    bool
	}{
		{"records without a boot ID", "a", true},
		{"lost endpoint records", "a", true},
		{"reboot", "b", false},
	} {
		p.run = open()
		_, _, err := p.enterBoot(t.Context(), start.boot, log)
		if guarded, _ := k.Guarded(); err != nil || guarded != start.guarded {
			t.Errorf("%s: guarded %t, %v", start.name, guarded, err)
		}
	}
}
