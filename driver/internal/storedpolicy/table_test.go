package storedpolicy

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestCompatibleStoredPoliciesKeepReleasedFields(t *testing.T) {
	compattest.Stored(t, "policy", entry{})
}

var today = time.Date(2027, 1, 9, 0, 0, 0, 0, time.UTC)

func newStore(t *testing.T, records map[string]string) *store.Bolt {
	t.Helper()
	db, err := store.Open(filepath.Join(t.TempDir(), "db"), store.Options{NoSync: true})
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	for key, value := range records {
		must(t, db.Set(t.Context(), key, []byte(value)))
	}
	return db
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func hexID(digit string) string { return strings.Repeat(digit, 64) }

func TestLastRemovedOverlayComesFirstAfterDateIsSetBack(t *testing.T) {
	const first, second = "aaaaaaaaaaaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbbbbbbbbbbb" // a swarm's IDs
	now := today
	table := New(newStore(t, nil), func() time.Time { return now })
	for _, id := range []string{first, second} {
		n := Network{ID: id, PolicySet: 1, Options: record.Options{VNI: 40}}
		table.ChooseName(&n.Network, true)
		_, err := table.Keep(t.Context(), n, nil)
		must(t, err)
		must(t, table.NoteRemoved(t.Context(), id))
		now = now.Add(-time.Hour)
	}
	if got := table.OfSwarmOverlays(); len(got) != 2 || got[0].ID != second {
		t.Errorf("the removed overlays are %+v, want %s first", got, second)
	}
}

func TestStoredPolicyWinsAfterCrashBetweenTheTwoRecords(t *testing.T) {
	db := newStore(t, nil)
	table := New(db, time.Now)
	before := record.Network{ID: hexID("1"), PolicySet: 1, Options: record.Options{PolicyName: "shop"}}
	changed := Network{Network: before}
	changed.ChangePolicy(record.PolicyChange{Policy: policy.Policy{Closed: true}, Set: 2, Name: "shop"})
	_, err := table.Keep(t.Context(), changed, nil)
	must(t, err)

	table = New(db, time.Now)
	must(t, table.Load(t.Context()))
	must(t, table.Complete(&before))
	if !before.Options.Policy.Closed || before.PolicySet != 2 {
		t.Errorf("the loaded network has %+v", before.LastPolicyChange())
	}
}

func TestConversionKeepsEachPolicyOnce(t *testing.T) {
	removed := func(name, project, rest string) string {
		return `{"Version":1,"Name":"` + name + `","Project":"` + project + `","Containers":{"redis":{}},` +
			`"Removed":{"Time":"2026-01-01T00:00:00Z",` + rest + `}}`
	}
	db := newStore(t, map[string]string{
		savedPrefix + hexID("1") + "/1": removed("shop_default", "shop", `"Policy":"deny a -> b","PolicySet":5`),
		savedPrefix + hexID("2") + "/1": removed("shop_default", "shop", `"Policy":"policy=closed\n","PolicySet":6`),
		savedPrefix + hexID("3") + "/1": removed("", "", `"Policy":"policy=closed\n","PolicySet":6,"VNI":42`),
		savedPrefix + hexID("4") + "/1": removed("wiki_default", "wiki", `"Policy":"policy=closed\n","PolicySet":6,"Successor":"x/1"`),
		savedPrefix + hexID("5") + "/1": `{"Version":1,"Name":"blog_default","Project":"blog"}`,
		namePrefix + hexID("6"):         `{"Version":1,"Name":"lab"}`,

		record.RemovedNetworkPortsPrefix + hexID("6") + "/1/":    `{"Version":1,"Policy":"policy=closed\n","Removed":"2027-01-01T00:00:00Z"}`,
		record.RemovedNetworkPortsPrefix + hexID("6") + "/1/web": `{"Version":1,"Ports":[{}]}`,
	})
	blog := Network{ID: hexID("5"), PolicySet: 9, Options: record.Options{Policy: policy.Policy{Closed: true}}}
	created := Network{ID: hexID("7"), Created: today} // `docker compose create` has run for shop.
	var table *Table
	for range 2 {
		table = New(db, func() time.Time { return today })
		must(t, table.Load(t.Context()))
		must(t, table.Convert(t.Context(), []Network{blog, created}))
	}

	got := map[string]string{}
	for _, p := range table.List() {
		got[p.Name] = strings.TrimSpace(p.Policy) + " " + p.Expires.Format(time.DateOnly)
		if p.RefusesContainers {
			got[p.Name] += " refuses"
		}
	}
	want := map[string]string{
		"blog_default": "policy=closed 0001-01-01", "lab": "policy=closed 2027-01-31", "shop_default": "policy=closed 2027-02-08 refuses",
		"vni-42": "policy=closed 2027-02-08 refuses", "wiki_default": "policy=closed 2027-02-08",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the stored policies (-want +got):\n%s", diff)
	}
	if all, err := db.List(t.Context(), ""); err != nil || len(all) != len(want)+1 {
		t.Errorf("%d records are left, want the policies and one of ports: %v", len(all), err)
	}
	for container, wantRefusal := range map[string]bool{"shop-web-1": true, "redis": true, "blog-web-1": false, "": false} {
		if err := table.Admit(t.Context(), created, container); (err != nil) != wantRefusal {
			t.Errorf("container %q on a network from before the upgrade: %v", container, err)
		}
	}
}
