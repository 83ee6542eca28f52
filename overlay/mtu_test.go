package overlay

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
)

// Hosts that created a network before they heard of each other agree on the lower MTU, unless the MTU was configured.
func TestHostsAgreeOnLowerMTUUnlessConfigured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeHost(t)
		b.run()
		for _, vni := range []uint32{4242, 4243} {
			n := testNetwork(vni)
			if vni == 4243 {
				n.Options.MTU = 1440
			}
			if err := b.c.Admit(t.Context(), &n); err != nil {
				t.Fatal(err)
			}
			b.c.Publish(n, nil)
		}
		own := func(vni uint32) int { p, _ := b.c.table.Advertisement("me", vni); return p.MTU }
		if own(4242) != 1450 || own(4243) != 1440 {
			t.Fatalf("MTU %d and %d at first", own(4242), own(4243))
		}
		p := otherHost("10.44.0.0/16")
		p.MTU = 1400
		if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
			t.Fatal(err)
		}
		b.waitFor("it was looked at", func() bool { return slices.Contains(b.followed, 4242) })
		if own(4242) != 1450 {
			t.Error("a host that was never heard lowers the MTU")
		}
		b.c.table.Heard("you", "there")
		b.waitFor("the MTU is lowered", func() bool { return own(4242) == 1400 })
		b.waitFor("it is told", func() bool { return b.logged("the MTU is now 1400, and was 1450: host there uses that MTU") })
		p.VNI = 4243
		if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
			t.Fatal(err)
		}
		conflictSince := func(what string) func() bool {
			return func() bool {
				return slices.ContainsFunc(b.c.Status().Disputes, func(c cluster.Conflict) bool { return c.ID == "you" && c.Reason == what && c.VNI != 0 })
			}
		}
		b.waitFor("the other one is a conflict", conflictSince("host there has VNI 4243 with another mtu 1400, and here 1440"))
		if own(4243) != 1440 {
			t.Errorf("the MTU that was asked for is %d", own(4243))
		}
		// A larger MTU on another host does not change this host's MTU.
		p.VNI, p.Version, p.MTU = 4242, p.Version+1, 8950
		if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
			t.Fatal(err)
		}
		b.waitFor("that is a conflict", conflictSince("host there has VNI 4242 with another mtu 8950, and here 1400"))
		// An advertised MTU that is too small for any underlay is not adopted.
		p.Version, p.MTU = p.Version+1, 600
		if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
			t.Fatal(err)
		}
		b.waitFor("that one too", conflictSince("host there has VNI 4242 with another mtu 600, and here 1400"))
		if own(4242) != 1400 {
			t.Errorf("a host that says 600 lowers the MTU to %d", own(4242))
		}
	})
}

func TestNetworkMTUFollowsLoweredUnderlayMTU(t *testing.T) {
	b := newFakeHost(t)
	for _, vni := range []uint32{4242, 4243} {
		n := testNetwork(vni)
		if vni == 4243 {
			n.Options.MTU = 1440
		}
		if err := b.c.Admit(t.Context(), &n); err != nil {
			t.Fatal(err)
		}
		b.c.Publish(n, nil)
	}
	own := func(vni uint32) int { p, _ := b.c.table.Advertisement("me", vni); return p.MTU }
	now := time.Now()
	look := func(mtu int) {
		u := b.under
		u.MTU = mtu
		b.c.fitUnderlay(t.Context(), b, u, now)
		now = now.Add(time.Minute - time.Millisecond)
		b.c.fitUnderlay(t.Context(), b, u, now)
		if mtu == 1280 {
			return // the underlay's MTU was lower only briefly, so the network's MTU stays
		}
		now = now.Add(time.Millisecond)
		b.c.fitUnderlay(t.Context(), b, u, now)
	}
	look(1500)
	look(1280)
	look(1500)
	if len(b.loweredMTUs) > 0 || len(b.c.Status().Warnings) > 0 {
		t.Errorf("lowered %q, warnings %+v", b.loweredMTUs, b.c.Status().Warnings)
	}
	look(1400)
	look(1400)
	if own(4242) != 1350 || own(4243) != 1440 || !b.logged("the MTU is now 1350, and was 1450: eth0 carries 1400") {
		t.Errorf("MTU %d and %d", own(4242), own(4243))
	}
	list := b.c.Status().Warnings
	if len(list) != 1 || list[0].Reason != "mtu 1440 does not fit into the underlay any more: eth0 carries 1400 and the tunnel adds 50, at most 1350" {
		t.Errorf("warnings %+v", list)
	}
	look(1500)
	if own(4242) != 1350 || len(b.c.Status().Warnings) != 0 {
		t.Errorf("MTU %d, warnings %+v", own(4242), b.c.Status().Warnings)
	}
}

// An underlay MTU too small for IPv6 causes a warning, because the network's MTU cannot be lowered to fit.
func TestUnderlayMTUTooSmallForIPv6CausesWarning(t *testing.T) {
	b := newFakeHost(t)
	n := testNetwork(4242)
	n.Subnets = append(n.Subnets, record.Subnet{Pool: netip.MustParsePrefix("fd00:44::/64")})
	if err := b.c.Admit(t.Context(), &n); err != nil {
		t.Fatal(err)
	}
	b.c.Publish(n, nil)
	u := b.under
	for _, c := range []struct{ carries, warnings int }{{1500, 0}, {1300, 1}, {1330, 0}} {
		u.MTU = c.carries
		now := time.Now()
		for _, at := range []time.Time{now, now.Add(time.Minute)} {
			b.c.fitUnderlay(t.Context(), b, u, at)
		}
		list := b.c.Status().Warnings
		const reason = "mtu 1450 does not fit into the underlay any more: eth0 carries 1300 and the tunnel adds 50, at most 1250"
		if len(list) != c.warnings || c.warnings > 0 && list[0].Reason != reason {
			t.Errorf("%d: warnings %+v", c.carries, list)
		}
		if c.warnings > 0 && list[0].Remedy != "raise the MTU of eth0" { // mtu=1250 is not suggested, because it would be rejected
			t.Errorf("remedy %q", list[0].Remedy)
		}
	}
	if !slices.Equal(b.loweredMTUs, []string{"4242 1280"}) {
		t.Errorf("lowered %q", b.loweredMTUs)
	}
}
