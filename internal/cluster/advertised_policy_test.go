package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// grouped returns an endpoint that belongs to the given policy groups.
func grouped(n int, groups ...string) Endpoint {
	e := testEndpoint(n)
	e.Groups = groups
	return e
}

func withPolicy(p Advertisement, set uint64, text string) Advertisement {
	p.Policy = Policy{Set: set, Text: text}
	return p
}

// Hosts learn the policy groups of remote containers, also when a single container's groups change.
func TestViewTracksPolicyGroupsOfRemoteEndpoints(t *testing.T) {
	table := tableAt("a", newClock())
	table.Set(advertise(0, 1, grouped(1, "web")))
	table.Heard("b", "host-1")
	first := withVersion(advertise(1, 1, grouped(2, "db", "web"), testEndpoint(3)), 1)
	merge(t, table, first, 0)
	has := func(what string, want map[int][]string) {
		t.Helper()
		got := table.View(1).Groups
		if len(got) != len(want) {
			t.Errorf("%s: %v, want %v", what, got, want)
		}
		for n, groups := range want {
			if !slices.Equal(got[addr(n)], groups) {
				t.Errorf("%s: %s is in %q, want %q", what, addr(n), got[addr(n)], groups)
			}
		}
	}
	has("at first", map[int][]string{1: {"web"}, 2: {"db", "web"}})
	if _, ok := table.Changes(1); ok {
		t.Fatal("changes of nothing")
	}
	merge(t, table, withVersion(advertise(1, 1, grouped(2, "db"), testEndpoint(3)), 2), 0)
	has("after a change", map[int][]string{1: {"web"}, 2: {"db"}})
	if c, ok := table.Changes(1); !ok || !slices.Equal(c.Groups[addr(2)], []string{"db"}) || len(c.Groups) != 1 {
		t.Errorf("changes: %v, %t", c, ok)
	}
	for _, bad := range [][]string{{"web", "db"}, {"Web"}, {""}, {"a b"}, {strings.Repeat("a", 64)}, strings.Split("abcdefghi", "")} {
		if _, err := table.Merge(Report{Advertisement: withVersion(advertise(1, 1, grouped(2, bad...)), 3)}); err == nil {
			t.Errorf("accepted the groups %q", bad)
		}
	}
}

// The policy that was set last applies, whichever host advertises it. The policy that a network was created with
// applies only on its own host.
func TestLatestPolicyAppliesOnAllHosts(t *testing.T) {
	c := newClock()
	table := tableAt("a", c)
	now := uint64(c.t.UnixNano())
	table.Set(withPolicy(advertise(0, 1), 0, "mine"))
	holds := func(what, want, host string) {
		t.Helper()
		if p, from := table.Policy(1); p.Text != want || from != host {
			t.Errorf("%s: %q of %s holds, want %q of %s", what, p.Text, from, want, host)
		}
	}
	merge(t, table, withVersion(withPolicy(advertise(1, 1), now-2, "hearsay"), 1), time.Second)
	holds("of a host that was never heard", "mine", "host-0")
	table.Heard("b", "host-1")
	merge(t, table, withVersion(withPolicy(advertise(1, 1), 0, "theirs"), 2), 0)
	holds("none was set", "mine", "host-0")
	if v := table.View(1); len(v.Conflicts) != 1 || !strings.Contains(v.Conflicts[0].Reason, "another policy") || !v.Conflicts[0].Policy {
		t.Errorf("conflicts: %v", v.Conflicts)
	}
	merge(t, table, withVersion(withPolicy(advertise(1, 1), now-1, "theirs"), 3), 0)
	holds("theirs was set", "theirs", "host-1")
	if v := table.View(1); len(v.Conflicts) != 1 || !strings.Contains(v.Conflicts[0].Remedy, "weft logs") {
		t.Errorf("conflicts of hosts that do not follow each other: %v", v.Conflicts)
	}
	table.Set(withPolicy(advertise(0, 1), now-1, "theirs"))
	if v := table.View(1); len(v.Conflicts) != 0 {
		t.Errorf("conflicts of the same policy: %v", v.Conflicts)
	}
	if at := table.Timestamp(); at <= now-1 {
		t.Errorf("the next timestamp, %d, is not later", at)
	}
	table.Set(withPolicy(advertise(0, 1), now, "mine"))
	holds("mine was set later", "mine", "host-0")
	merge(t, table, withVersion(withPolicy(advertise(1, 1), now, "zz"), 4), 0)
	holds("at the same time", "zz", "host-1")
	table.Unreachable("b")
	holds("of a host that went", "zz", "host-1")
	if _, err := table.Merge(Report{Advertisement: withVersion(withPolicy(advertise(1, 1), Latest(c.t)+1, ""), 5)}); !errors.Is(err, ErrAhead) {
		t.Errorf("one from the future: %v", err)
	}
	if _, err := table.Merge(Report{Advertisement: withVersion(withPolicy(advertise(1, 1), now, strings.Repeat("a", MostPolicy+1)), 5)}); err == nil {
		t.Error("a policy of any length is accepted")
	}
}

// A delta of endpoints does not repeat the policy. A receiver that lacks the policy needs the full advertisement.
func TestDeltaOmitsUnchangedPolicy(t *testing.T) {
	text := strings.Repeat("deny a -> b\n", 100)
	first := withVersion(withPolicy(advertise(1, 1, testEndpoint(1)), 7, text), 1)
	second := withVersion(withPolicy(advertise(1, 1, testEndpoint(1), testEndpoint(2)), 7, text), 2)
	k := own(second).ReportSince(first)
	if !k.SamePolicy || k.Advertisement.Policy != (Policy{}) {
		t.Fatalf("%v repeats the policy", k)
	}
	table := tableAt("a", newClock())
	table.Set(advertise(0, 1))
	table.Heard("b", "host-1")
	merge(t, table, withVersion(advertise(1, 1, testEndpoint(1)), 1), 0) // a host at its memory limit has dropped the policy
	if _, err := table.Merge(k); !OtherBase(err) {
		t.Fatalf("a change of a policy that is not here: %v", err)
	}
	merge(t, table, first, 0)
	if fresh, err := table.Merge(k); !fresh || err != nil {
		t.Fatalf("merged: %t, %v", fresh, err)
	}
	if p, _ := table.Advertisement("b", 1); !p.same(second) {
		t.Errorf("got %v", p)
	}
	third := withVersion(withPolicy(advertise(1, 1, testEndpoint(1), testEndpoint(2)), 8, ""), 3)
	if k := own(third).ReportSince(second); k.SamePolicy || k.Advertisement.Policy.Set != 8 {
		t.Errorf("a change of the policy: %v", k)
	}
}

// A host at its memory limit for policies returns this host's advertisement without the policy. That does not count as
// a change.
func TestOwnAdvertisementEchoedWithoutPolicyIsNoChange(t *testing.T) {
	table := tableAt("a", newClock())
	table.Set(withPolicy(advertise(0, 1, grouped(1, "web")), 5, "text"))
	mine, _ := table.Advertisement("a", 1)
	back := mine
	back.Policy = Policy{}
	merge(t, table, back, 0)
	if now, _ := table.Advertisement("a", 1); now.Version != mine.Version {
		t.Error("the advertisement is sent again, for ever")
	}
}

func TestTableLimitsMemoryForRemotePolicies(t *testing.T) {
	table := tableAt("a", newClock())
	table.Set(advertise(0, 1))
	hear := func(n int, text string) (accepted bool) {
		t.Helper()
		p := withPolicy(advertise(n, 1, testEndpoint(n)), 0, text)
		p.Host = fmt.Sprintf("host%d", n)
		table.Heard(p.Host, p.Name)
		merge(t, table, withVersion(p, 1), 0)
		if merge(t, table, withVersion(p, 1), 0) {
			t.Fatalf("what host %d says again is news", n)
		}
		if table.View(1).Neighbors[addr(n)] != mac(n) {
			t.Fatalf("the container of host %d cannot be reached", n)
		}
		p, _ = table.Advertisement(p.Host, 1)
		return p.Policy.Text != ""
	}
	same := strings.Repeat("a", MostPolicy)
	for n := 1; n <= 100; n++ {
		if !hear(n, same) {
			t.Fatalf("the policy of host %d, which others have too, has no room", n)
		}
	}
	accepted := 1
	for n := 101; n <= 200; n++ {
		if hear(n, fmt.Sprint(n)+same[3:]) {
			accepted++
		}
	}
	if accepted != maxPolicies/MostPolicy {
		t.Errorf("%d of 101 policies are accepted", accepted)
	}
}
