package savedpolicy

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestCompatibleSavedPoliciesKeepReleasedFields(t *testing.T) {
	compattest.Stored(t, "saved-policy", entry{})
}

func TestOnlyContainersOfOwnComposeServiceShareKey(t *testing.T) {
	e := entry{Project: "shop"}
	for name, want := range map[string]string{
		"shop-web-1": "shop-web-N", "shop-web-run-012345678901": "shop-web-N", "shop_web_12": "shop_web-N",
		"shopping-web-1": "shopping-web-1", "node-1": "node-1", "shop": "shop", "": "",
	} {
		if got := e.containerKey(name); got != want {
			t.Errorf("%q has the key %q, want %q", name, got, want)
		}
	}
}

func TestLastRemovedOverlayComesFirstAfterDateIsSetBack(t *testing.T) {
	db, err := store.Open(filepath.Join(t.TempDir(), "db"), store.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	const first, second = "aaaaaaaaaaaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbbbbbbbbbbb" // a swarm's IDs
	table, now := New(db), time.Now()
	for _, id := range []string{first, second} {
		n := Network{ID: id, PolicySet: 1, Options: record.Options{VNI: 40}}
		if err := table.Remove(t.Context(), Networks{id: n}, id, nil, now); err != nil {
			t.Fatal(err)
		}
		now = now.Add(-time.Hour)
	}
	if got := table.OfSwarmOverlays(); len(got) != 2 || got[0].ID != second {
		t.Errorf("the removed overlays are %+v, want %s first", got, second)
	}
}
