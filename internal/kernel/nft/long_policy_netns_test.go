package nft

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/nftables"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// zonesOf returns zone elements for a link, with the subnets 10.0.0.0/24, 10.1.0.0/24 and so on.
func zonesOf(set datapath.Set, link string, count int) (els []datapath.Element) {
	for i := range count {
		els = append(els, datapath.Element{Set: set, Link: link, Net: subnet(i, 0)[0], Class: 2})
	}
	return els
}

// The test counts the set elements that the kernel must decode while it searches for the elements to delete.
func TestIntervalsAreDeletedInTheKernelsOrder(t *testing.T) {
	f, _ := newFirewall(t)
	zones := zonesOf(datapath.SetOutside, "wfa", 100)
	mustAdd(t, f, zones...) // the first Add builds the tables, taking the elements from a Go map in random order
	lookup := ruleset.LookupOf(zones[0])
	inKernel, err := f.conn.GetSetElements(f.rs.BySet[lookup].NFT())
	if err != nil {
		t.Fatal(err)
	}
	slices.Reverse(zones)
	deletions, err := f.encode(zones)
	if err != nil {
		t.Fatal(err)
	}
	passed := 0
	for _, d := range deletions[lookup] {
		i := slices.IndexFunc(inKernel, func(e nftables.SetElement) bool { return bytes.Equal(e.Key, d.Key) })
		passed += i
		inKernel = slices.Delete(inKernel, i, i+1)
	}
	if passed != 0 || len(inKernel) != 0 {
		t.Errorf("the kernel passes %d elements on its way to those to delete, and keeps %d; want none", passed, len(inKernel))
	}
}

func TestUpgradeDropsSubnetsReplacedByDefaultClass(t *testing.T) {
	old, ns := newFirewall(t)
	long, frames := zonesOf(datapath.SetOutside, "wfa", 5), zonesOf(datapath.SetFrameZone, "p1", 5)
	long = append(long, datapath.Element{Set: datapath.SetOutside, Link: "wfa", Net: netip.MustParsePrefix("::/0"), Class: 2})
	others := zonesOf(datapath.SetOutside, "wfb", 2)
	mustAdd(t, old, slices.Concat(long, frames, others)...)
	ns.Exec("nft", "add chain inet weft of_another_version")
	var f *Firewall
	ns.Do(func() { f = openFirewall(t) })
	need := []datapath.Element{
		long[0], {Set: datapath.SetOutsideDefault, Link: "wfa", Net: anyHost[0], Class: 3},
		frames[0], {Set: datapath.SetFrameZoneDefault, Link: "p1", Net: anyHost[0], Class: 3},
	}
	if err := f.Renew(t.Context(), need); err != nil {
		t.Fatal(err)
	}
	wantOwned(t, f, slices.Concat(need, others))
}

// commitsSince returns the number of nftables transactions since the given generation.
func commitsSince(t *testing.T, f *Firewall, generation uint32) uint32 {
	t.Helper()
	return f.Generation(t.Context()) - generation
}

func TestManyPolicySubnetsAreRemovedBySetRefill(t *testing.T) {
	for _, set := range []datapath.Set{datapath.SetOutside, datapath.SetFrameZone} {
		f, _ := newFirewall(t)
		others, long := zonesOf(set, "wfa", 50), zonesOf(set, "wfb", 200)
		mustAdd(t, f, others...)
		mustAdd(t, f, long...)

		before := f.Generation(t.Context())
		mustRemove(t, f, long[:1])
		if got := commitsSince(t, f, before); got != 1 {
			t.Errorf("%s: %d transactions to remove one element, want 1", set, got)
		}

		changed := long[1]
		changed.Class++
		before = f.Generation(t.Context())
		if err := f.Exchange(t.Context(), []datapath.Element{changed}, long); err != nil {
			t.Fatal(err)
		}
		if got := commitsSince(t, f, before); got != 4 {
			t.Errorf("%s: %d transactions to remove many elements, want the 4 of a refill", set, got)
		}
		wantOwned(t, f, append(others, changed))
	}
}

// The kernel switches interval sets in the order in which a transaction names them. If the flush came first, a packet
// could find the new subnet neither in its set nor in the spare one.
func TestSetRefillFillsSpareSetBeforeFlush(t *testing.T) {
	f, ns := newFirewall(t)
	zones := zonesOf(datapath.SetOutside, "wfa", minRefillDeletions)
	mustAdd(t, f, zones...)
	monitor := nftables.NewMonitor(nftables.WithMonitorEventBuffer(16))
	var transactions chan *nftables.MonitorEvents
	var err error
	ns.Do(func() { transactions, err = (&nftables.Conn{}).AddGenerationalMonitor(monitor) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = monitor.Close() })

	changed := zones[0]
	changed.Class++
	if err := f.Exchange(t.Context(), []datapath.Element{changed}, zones); err != nil {
		t.Fatal(err)
	}
	// No element remains that would have to be copied, so the first transaction is the one with the flush.
	var order []nftables.MonitorEventType
	for _, change := range (<-transactions).Changes {
		order = append(order, change.Type)
	}
	want := []nftables.MonitorEventType{nftables.MonitorEventTypeNewSetElem, nftables.MonitorEventTypeDelSetElem}
	if got := slices.Compact(order); !slices.Equal(got, want) {
		t.Errorf("the transaction has the messages %v, want new elements and then deletions, %v", got, want)
	}
}

// A process that ends during a refill leaves zones (classified subnets of a policy) in the spare set.
func TestInterruptedSetRefillLosesNoSubnet(t *testing.T) {
	old, ns := newFirewall(t)
	zones := zonesOf(datapath.SetOutside, "wfa", 3)
	mustAdd(t, old, zones[0])
	encoded, err := old.encode(zones)
	if err != nil {
		t.Fatal(err)
	}
	if err := queueElements(old.rs.Spares, encoded, old.conn.SetAddElements); err != nil {
		t.Fatal(err)
	}
	if err := old.flushLocked(deadline(t.Context())); err != nil {
		t.Fatal(err)
	}
	var f *Firewall
	ns.Do(func() { f = openFirewall(t) })
	other := zonesOf(datapath.SetOutside, "wfb", 1)
	if err := f.Renew(t.Context(), other); err != nil {
		t.Fatal(err)
	}
	wantOwned(t, f, slices.Concat(zones, other))
	spare, err := f.conn.GetSetElements(f.rs.Spares[ruleset.LookupOf(zones[0])].NFT())
	if err != nil || len(spare) > 0 {
		t.Errorf("the spare set keeps %d elements: %v", len(spare), err)
	}
}
