package daemon

import (
	"path/filepath"
	"slices"
	"testing"

	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/duid"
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

func TestOnlyNewInstallationDerivesDUID(t *testing.T) {
	s := Settings{instance: "local", state: "/srv/weft/"}
	for what, c := range map[string]struct{ board, key, want string }{
		"a new installation": {"mac 1", instanceKey, string(duid.Derive("mac 1", "local", "/srv/weft"))},
		"no board":           {"", instanceKey, ""},
		"an existing DUID":   {"mac 1", duidKey, "x"},
		"after new-id":       {"mac 1", hostIDKey, ""},
	} {
		db := storeWithKeys(t, c.key)
		if err := deriveDUID(t.Context(), db, c.board, s); err != nil {
			t.Fatal(err)
		}
		if got, err := optionalValue(t.Context(), db, duidKey); err != nil || got != c.want {
			t.Errorf("%s: %x, want %x: %v", what, got, c.want, err)
		}
	}
}

func TestMovedDiskReportsUsedDUIDUntilUserDecides(t *testing.T) {
	log, _ := logtest.NewNullLogger()
	for key, want := range map[string]duid.List{
		poolPrefix + "dhcp=eth0,10.0.0.0/24":  {"78"},
		dhcpClientsPrefix + "pihole":          {"78"},
		poolPrefix + "weft-local,10.0.0.0/24": nil,
	} {
		p := components{weft: storeWithKeys(t, duidKey, key)}
		for _, fact := range []string{"uuid 1", "uuid 2", "uuid 2", "uuid 3"} {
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
