package cluster

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func prefixes(texts ...string) (list []netip.Prefix) {
	for _, s := range texts {
		list = append(list, netip.MustParsePrefix(s))
	}
	return list
}

// Two hosts that allocate addresses from the same range report a conflict as soon as they are in contact, and only
// while the ranges overlap.
func TestOverlappingRangesAreReportedAsConflict(t *testing.T) {
	for _, c := range []struct {
		own, others []netip.Prefix
		want        string // the expected conflict, or "" for none
	}{
		{prefixes("10.0.0.0/16"), prefixes("10.0.0.0/16"), "10.0.0.0/16, as this host does from 10.0.0.0/16"},
		{prefixes("10.0.1.0/24"), prefixes("10.0.0.0/16"), "10.0.0.0/16, as this host does from 10.0.1.0/24"},
		{prefixes("10.0.1.0/24"), prefixes("10.0.1.128/25"), "10.0.1.128/25, as this host does from 10.0.1.0/24"},
		{prefixes("10.0.1.0/24"), prefixes("10.0.2.0/24"), ""},
		{prefixes("10.0.1.0/24"), nil, ""},
		{nil, prefixes("10.0.1.0/24"), ""},
	} {
		table := tableAt("a", newClock())
		mine, p := advertise(0, 1), advertise(1, 1)
		mine.Ranges, p.Ranges, p.Version = c.own, c.others, 1
		table.Set(mine)
		table.Heard("b", "host-1")
		if _, err := table.Merge(Report{Advertisement: p}); err != nil {
			t.Fatal(err)
		}
		got := strings.Trim(fmt.Sprint(table.View(1).Conflicts), "[]")
		complete := strings.Contains(got, c.want) && strings.Contains(got, "host host-1") && strings.Contains(got, "--ip-range")
		if c.want == "" && got != "" || c.want != "" && !complete {
			t.Errorf("%v and %v: %q, want %q", c.own, c.others, got, c.want)
		}
		table.Unreachable("b")
		if got := table.View(1).Conflicts; len(got) > 0 {
			t.Errorf("%v and %v, which is unreachable: %q", c.own, c.others, got)
		}
	}
}

func TestChangedRangeYieldsNewAdvertisement(t *testing.T) {
	table := tableAt("a", newClock())
	p := advertise(0, 1)
	table.Set(p)
	before := table.Own()[0].Version
	p.Ranges = prefixes("10.0.1.0/24")
	table.Set(p)
	if got := table.Own()[0]; got.Version <= before || !slices.Equal(got.Ranges, p.Ranges) {
		t.Errorf("version %d after %d, ranges %v", got.Version, before, got.Ranges)
	}
}

func TestCheckRejectsRangesOutsideSubnets(t *testing.T) {
	for _, list := range [][]netip.Prefix{
		prefixes("10.1.0.0/24"), prefixes("10.0.0.0/8"), prefixes("10.0.0.1/24"), {netip.Prefix{}},
		slices.Repeat(prefixes("10.0.1.0/24"), maxSubnets+1),
	} {
		p := advertise(1, 1)
		p.Ranges = list
		if err := p.Check(1); err == nil {
			t.Errorf("%v is taken for ranges of 10.0.0.0/16", list)
		}
	}
	p := advertise(1, 1)
	p.Ranges = prefixes("10.0.1.0/24", "10.0.0.0/16")
	if err := p.Check(1); err != nil {
		t.Error(err)
	}
}
