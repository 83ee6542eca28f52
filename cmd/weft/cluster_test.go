package main

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/overlay"
)

func TestClusterNewIDChangesHostIDOnceAtNextStart(t *testing.T) {
	t.Parallel()
	netnstest.Enter(t)
	p := servetest.StartHere(t)
	id := func() string {
		t.Helper()
		p.Stop(t)
		db, err := store.Open(filepath.Join(p.StateDir, "weft.db"), store.Options{})
		if err != nil {
			t.Fatal(err)
		}
		id, err := overlay.Identity(t.Context(), db)
		if err := errors.Join(err, db.Close()); err != nil {
			t.Fatal(err)
		}
		cmd := servetest.ServeCommand(p.StateDir)
		p = servetest.StartCommand(t, p.StateDir, cmd)
		p.Must(t, "NetworkDriver.Leave", leaveNothing)
		return id
	}
	p.Must(t, "NetworkDriver.Leave", leaveNothing)
	first := id()
	socket := awaitAdminSocket(t, p)
	if code, out, errs := weft(t, "cluster", "new-id", "--socket", socket); code != 0 || !strings.Contains(out, "systemctl restart weft") {
		t.Fatalf("exit %d, %s%s", code, out, errs)
	}
	if got := id(); got != first {
		t.Errorf("the ID changed while the process ran: %s, %s", first, got)
	}
	second := id()
	if third := id(); second == first || third != second {
		t.Errorf("IDs %s, %s, %s: want one change", first, second, third)
	}
	p.Stop(t)
	for _, words := range [][]string{{"cluster"}, {"cluster", "new-name"}, {"cluster", "new-id", "x"}} {
		if code, _, errs := weft(t, words...); code != 2 || !strings.Contains(errs, "new-id") {
			t.Errorf("%q: exit %d, %s", words, code, errs)
		}
	}
}
