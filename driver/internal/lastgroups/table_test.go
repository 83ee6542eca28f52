package lastgroups

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestCompatibleLastGroupsKeepReleasedFields(t *testing.T) {
	compattest.Stored(t, "last-groups", history{})
}

func openStore(t *testing.T) Store {
	t.Helper()
	s, err := store.Open(filepath.Join(t.TempDir(), "weft.db"), store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func TestNameReturnsToItsLastGroups(t *testing.T) {
	// Each letter is a network's ID. existing has those of all networks at the time.
	type start struct{ existing, network, defaults, named, option, want string }
	for name, starts := range map[string][]start{
		"same network":    {{"A", "A", "", "cam", "cam", "cam"}, {"A", "A", "", "cam", "", "cam"}, {"A", "A", "", "cam", "", "cam"}},
		"another option":  {{"A", "A", "", "cam", "cam", "cam"}, {"B", "B", "", "cam", "none", "none"}, {"C", "C", "", "cam", "", "none"}},
		"further network": {{"A", "A", "", "cam", "cam", "cam"}, {"AB", "B", "", "cam", "", ""}},
		"edited twice":    {{"A", "A", "", "cam", "cam", "cam"}, {"B", "B", "", "cam db", "", "cam"}, {"C", "C", "rest", "cam", "", "cam"}},
		"policy returns":  {{"A", "A", "", "cam", "cam", "cam"}, {"B", "B", "", "", "", "cam"}, {"C", "C", "", "cam", "", "cam"}},
		"edit reverted":   {{"A", "A", "", "cam", "", ""}, {"B", "B", "", "cam db", "cam", "cam"}, {"C", "C", "", "cam", "", "cam"}},
		"another default": {
			{"A", "A", "", "cam", "cam", "cam"}, {"B", "B", "rest", "rest", "", "rest cam"}, {"B", "B", "rest", "cam rest", "", "cam"},
		},
		"second one removed later": {
			{"AB", "A", "", "cam", "cam", "cam"}, {"AB", "B", "", "db", "", ""}, {"B", "B", "", "db", "db", "db"},
			{"C", "C", "", "cam", "", "cam"},
		},
		"two recreated": {
			{"AB", "A", "", "cam", "cam", "cam"}, {"AB", "B", "rest", "cam rest", "", ""},
			{"CD", "D", "rest", "cam rest", "", ""}, {"CD", "C", "", "cam db", "", "cam"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := openStore(t)
			for _, s := range starts {
				table := New(disk, func(id string) bool { return strings.Contains(s.existing, id) })
				if err := table.Load(t.Context()); err != nil {
					t.Fatal(err)
				}
				n := Network{ID: s.network, Defaults: strings.Fields(s.defaults), Named: strings.Fields(s.named)}
				got, err := table.Join(t.Context(), "door", n, strings.Fields(s.option), time.Now())
				if err != nil || strings.Join(got, " ") != s.want {
					t.Fatalf("%+v: got %q, %v", s, got, err)
				}
			}
		})
	}
}

func TestGeneratedNamesAreEvictedBeforeOldestName(t *testing.T) {
	table := New(openStore(t), func(string) bool { return true })
	now := time.Now()
	table.names["oldest"] = history{Started: now.AddDate(-1, 0, 0)}
	table.names["happy_turing"] = history{Started: now}
	for len(table.names) < maxNames {
		table.names[fmt.Sprint("job-", len(table.names))] = history{Started: now}
	}
	for i, evicted := range []string{"happy_turing", "oldest"} {
		if _, err := table.Join(t.Context(), fmt.Sprint("new-", i), Network{ID: "A"}, []string{"cam"}, now); err != nil {
			t.Fatal(err)
		}
		if _, ok := table.names[evicted]; ok || len(table.names) != maxNames {
			t.Errorf("%d names; %s is among them: %t", len(table.names), evicted, ok)
		}
	}
}

func TestNamesWithoutGroupsDoNotEvictNameWithGroups(t *testing.T) {
	table := New(openStore(t), func(string) bool { return true })
	n := Network{ID: "A", Named: []string{"cam"}}
	now := time.Now()
	if _, err := table.Join(t.Context(), "door", n, []string{"cam"}, now.AddDate(-1, 0, 0)); err != nil {
		t.Fatal(err)
	}
	for len(table.names) < maxNames {
		table.names[fmt.Sprint("job-", len(table.names))] = history{Started: now}
	}
	if _, err := table.Join(t.Context(), "last-job", n, nil, now); err != nil {
		t.Fatal(err)
	}
	if got, err := table.Join(t.Context(), "door", n, nil, now); err != nil || len(got) != 1 {
		t.Errorf("got %q, %v; want cam", got, err)
	}
}
