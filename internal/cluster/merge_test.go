package cluster

import (
	"encoding/json"
	"net/netip"
	"testing"
	"time"
)

// restarted returns a new table that is restored from the saved reports of another.
func restarted(t *testing.T, self string, c *clock, saved []Report) *Table {
	t.Helper()
	table := tableAt(self, c)
	table.Set(advertise(0, 1))
	for _, k := range saved {
		value, err := json.Marshal(k)
		if err != nil {
			t.Fatal(err)
		}
		var read Report
		if err := json.Unmarshal(value, &read); err != nil {
			t.Fatal(err)
		}
		if err := table.Restore(read); err != nil {
			t.Fatal(err)
		}
	}
	return table
}

// savedReports returns the reports about other hosts that a table saves to disk.
func savedReports(table *Table, c *clock) (list []Report) {
	for _, k := range table.Reports() {
		if k.Advertisement.Host != table.Self {
			k.Saved = c.now()
			list = append(list, k)
		}
	}
	return list
}

// tell sends all reports of one host to another.
func tell(t *testing.T, from, to *Table) {
	t.Helper()
	for _, k := range from.Reports() {
		if _, err := to.Merge(Report{Advertisement: k.Advertisement, Unreachable: k.Unreachable, Guessed: k.Guessed}); err != nil {
			t.Fatal(err)
		}
	}
}

// However often plugins restart, all hosts remove the entries for a dead host when its grace time ends.
func TestRestartDoesNotExtendGraceTime(t *testing.T) {
	for name, heardWhenSaved := range map[string]bool{"it died before the plugin ended": false, "it died while the plugin was away": true} {
		t.Run(name, func(t *testing.T) {
			c := newClock()
			one, two := tableAt("a", c), tableAt("c", c)
			for _, x := range []*Table{one, two} {
				x.Set(advertise(0, 1))
				x.Heard("b", "host-1")
				merge(t, x, withVersion(advertise(1, 1), 1), 0)
			}
			two.Unreachable("b")
			if !heardWhenSaved {
				one.Unreachable("b")
			}
			disk := savedReports(one, c)
			for range 9 { // each iteration takes one minute
				c.pass(30 * time.Second)
				one = restarted(t, "a", c, disk)
				tell(t, one, two)
				tell(t, two, one)
				c.pass(30 * time.Second)
				disk = savedReports(one, c)
			}
			c.pass(time.Minute - time.Millisecond)
			if one.Expire() != nil || two.Expire() != nil {
				t.Fatal("removed before the grace time")
			}
			c.pass(time.Millisecond)
			if got := two.Expire(); len(got) != 1 {
				t.Error("the host that went on has it after the grace time")
			}
			if got := one.Expire(); len(got) != 1 {
				t.Error("the host that was restarted has it after the grace time")
			}
		})
	}
}

// A host that was reachable when the plugin stopped gets the full grace time, however long the plugin was down.
func TestRestartGivesReachableHostFullGraceTime(t *testing.T) {
	c := newClock()
	one := tableAt("a", c)
	one.Set(advertise(0, 1))
	one.Heard("b", "host-1")
	merge(t, one, withVersion(advertise(1, 1), 1), 0)
	disk := savedReports(one, c)
	c.pass(10 * testGrace)
	one = restarted(t, "a", c, disk)
	c.pass(testGrace - 1)
	if one.Expire() != nil {
		t.Fatal("removed before the grace time")
	}
	c.pass(1)
	if one.Expire() == nil {
		t.Fatal("not removed after the grace time")
	}
}

func TestRestoreKeepsForwardingAfterDateIsSetBack(t *testing.T) {
	c := newClock()
	other := tableAt(id(1), c)
	other.Set(advertise(1, 1, Endpoint{MAC: mac(1), Addrs: []netip.Addr{addr(1)}, Timestamp: other.Timestamp()}))
	saved := Report{Advertisement: other.Own()[0], Saved: c.now()}
	c.pass(-2 * maxClockSkew)
	table := tableAt(id(0), c)
	table.Set(advertise(0, 1))
	if err := table.Restore(saved); err != nil {
		t.Fatal(err)
	}
	if got := table.View(1).Forwards[mac(1)]; got != vtep(1) {
		t.Errorf("the other host's container is behind %v, want %v", got, vtep(1))
	}
	if got := table.Timestamp(); got > Latest(c.now()) {
		t.Errorf("the saved advertisement has raised this host's timestamps to %d", got)
	}
	other.Expire()
	if fresh, err := table.Merge(Report{Advertisement: other.Own()[0]}); !fresh || err != nil {
		t.Errorf("the other host's next advertisement: accepted %v, %v", fresh, err)
	}
}
