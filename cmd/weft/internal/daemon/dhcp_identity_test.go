package daemon

import (
	"path/filepath"
	"slices"
	"testing"

	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/store"
)

// storeWithKeys returns a store in which each of the keys has the value "x".
func storeWithKeys(t *testing.T, keys ...string) *store.Bolt {
	t.Helper()
	db, err := store.Open(filepath.Join(t.TempDir(), "weft.db"), store.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	for _, key := range keys {
		if err := db.Set(t.Context(), key, []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	return db
}

func TestDUIDIsDerivedOnlyFromBoard(t *testing.T) {
	s := Settings{instance: "local", state: "/srv/weft/"}
	for board, want := range map[string][]byte{"mac 1": dhcp.DeriveDUID("mac 1", "local", "/srv/weft"), "": nil} {
		if got := deriveDUID(board, s); !slices.Equal(got, want) {
			t.Errorf("board %q: %x, want %x", board, got, want)
		}
	}
}

func TestUnusedDiskGetsRandomDUIDOnlyOnRequest(t *testing.T) {
	for _, copied := range []bool{false, true} {
		db := storeWithKeys(t)
		if err := renewDUID(t.Context(), db, copied); err != nil {
			t.Fatal(err)
		}
		if got, err := optionalValue(t.Context(), db, duidKey); err != nil || (got == "") != copied {
			t.Errorf("copied=%v: the DUID is %x: %v", copied, got, err)
		}
	}
}

func TestMovedDiskReportsUsedDUIDUntilUserDecides(t *testing.T) {
	log, _ := logtest.NewNullLogger()
	for key, want := range map[string]dhcp.DUIDList{
		poolPrefix + "dhcp=eth0,10.0.0.0/24":  {"78"},
		dhcpClientsPrefix + "pihole":          {"78"},
		poolPrefix + "weft-local,10.0.0.0/24": nil,
	} {
		p := components{weft: storeWithKeys(t, duidKey, key)}
		for _, fact := range []string{"uuid 1", "uuid 2", "uuid 2"} {
			if err := checkMachine(t.Context(), p.weft, []string{fact}, log); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := readFormerDUIDs(t.Context(), p.weft); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q: %v", key, got, want, err)
		}
		if _, err := p.keepIdentity(t.Context(), struct{}{}); err != nil {
			t.Fatal(err)
		}
		if got, err := readFormerDUIDs(t.Context(), p.weft); err != nil || len(got) > 0 {
			t.Errorf("%s: %q after weft identity keep: %v", key, got, err)
		}
	}
}
