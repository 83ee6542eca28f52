package daemon

import (
	"path/filepath"
	"testing"

	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/overlay"
)

// A cloned machine counts as another host. A machine with a new network card, a new board or no devices stays the same
// host.
func TestOnlyClonedMachineGetsNewHostID(t *testing.T) {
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
		r, err := db.Get(t.Context(), "ipam/duid")
		if err != nil {
			t.Fatal(err)
		}
		return string(r.Value) == "x"
	}
	lease := func() bool {
		_, err := db.Get(t.Context(), "ipam/lease/x")
		return err == nil
	}
	for _, step := range []struct {
		what   string
		facts  []string
		ask    bool
		id     bool // id is true if the host ID must change.
		leases bool // leases is true if the DHCP leases must be kept.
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
