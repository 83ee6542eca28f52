package main

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/netnstest"
	"github.com/weftnet/weft/internal/servetest"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/overlay"
)

// TestOwnMachine: a cloned machine counts as another host. A machine with a new network card, a new board or no devices
// stays the same host.
func TestOwnMachine(t *testing.T) {
	db, err := store.Open(filepath.Join(t.TempDir(), "weft.db"), store.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	}()
	log, logs := logtest.NewNullLogger()
	last, err := overlay.Identity(t.Context(), db)
	if err != nil {
		t.Fatal(err)
	}
	duid := func() bool {
		_, err := db.Get(t.Context(), "ipam/duid")
		if err != nil && !errors.Is(err, store.ErrNotFound) {
			t.Fatal(err)
		}
		return err == nil
	}
	lease := func() bool {
		_, err := db.Get(t.Context(), "ipam/lease/x")
		return err == nil
	}
	for _, step := range []struct {
		what   string
		facts  []string
		ask    bool
		id     bool // whether the ID changes
		leases bool // whether the leases stay
	}{
		{what: "the first start", facts: []string{"mac 1", "uuid 1"}, leases: true},
		{what: "the next", facts: []string{"mac 1", "uuid 1"}, leases: true},
		{what: "another card", facts: []string{"mac 2", "uuid 1"}, leases: true},
		{what: "another board with the same card", facts: []string{"mac 2", "uuid 2"}, leases: true},
		{what: "no devices", leases: true},
		{what: "a card of before", facts: []string{"mac 1"}, leases: true},
		{what: "a copy", facts: []string{"mac 3", "uuid 3"}, id: true},
		{what: "the copy again", facts: []string{"mac 3", "uuid 3"}, leases: true},
		{what: "the original has nothing to do with it", facts: []string{"mac 1", "uuid 1"}, id: true},
		{what: "somebody asks", facts: []string{"mac 1", "uuid 1"}, ask: true, id: true, leases: true},
		{what: "it was done", facts: []string{"mac 1", "uuid 1"}, leases: true},
	} {
		for _, key := range []string{"ipam/duid", "ipam/lease/x"} {
			if err := db.Set(t.Context(), key, []byte("x")); err != nil {
				t.Fatal(err)
			}
		}
		if step.ask {
			m, err := readMachine(t.Context(), db)
			if err != nil {
				t.Fatal(err)
			}
			m.Renew = true
			if err := writeMachine(t.Context(), db, m); err != nil {
				t.Fatal(err)
			}
		}
		logs.Reset()
		if err := checkMachine(t.Context(), db, step.facts, log); err != nil {
			t.Fatalf("%s: %v", step.what, err)
		}
		id, err := overlay.Identity(t.Context(), db)
		if err != nil {
			t.Fatal(err)
		}
		if (id != last) != step.id || duid() == step.id || lease() != step.leases || (len(logs.AllEntries()) == 1) != step.id {
			t.Errorf("%s: new ID %t, DUID left %t, leases left %t, log %v", step.what, id != last, duid(), lease(), logs.AllEntries())
		}
		last = id
	}
}

// TestNewID requests a new ID, which applies after the next start, once.
func TestNewID(t *testing.T) {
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
	if code, out, errs := weft(t, "cluster", "new-id", "--socket", socket); code != 0 || !strings.Contains(out, "docker plugin disable -f") {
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
