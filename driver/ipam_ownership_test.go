package driver

import (
	"context"
	"errors"
	"net/netip"
	"testing"
)

// ownershipRig returns a rig with a joined endpoint whose interface is still on the host. Its IPAM answers with o, which
// is unconfirmed at first.
func ownershipRig(t *testing.T, options string) (r *rig, o *ownership) {
	t.Helper()
	o = &ownership{unconfirmed: true}
	c := newFakeCluster()
	c.clock = 100
	r = newRigWith(t, func(conf *testConfig) {
		c.configure(conf)
		conf.Ownership = func(string, netip.Prefix, netip.Addr) (string, bool) { return o.newOwner, o.unconfirmed }
		conf.RemoveSubInterface = func(context.Context, string, netip.Addr) error {
			r.kernel.end()
			return nil
		}
	})
	r.cluster = c
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", options))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("Join", joinBody(net1, ep1))
	return r, o
}

func (r *rig) applyOwnership(want error) {
	r.t.Helper()
	if err := r.d.applyAllOwnership(r.t.Context()); !errors.Is(err, want) {
		r.t.Fatalf("got %v, want %v", err, want)
	}
}

func TestUnconfirmedEndpointHasOldestTimestamp(t *testing.T) {
	r, o := ownershipRig(t, overlayOptions)
	timestamp := func() uint64 { return r.d.lookup(net1).endpoints[ep1].rec.Timestamp }
	r.kernel.moveIn(veth1)
	r.applyOwnership(nil)
	if timestamp() != provisionalTimestamp {
		t.Errorf("unconfirmed, it has timestamp %d", timestamp())
	}
	r.restart()
	*o = ownership{}
	r.applyOwnership(nil)
	if timestamp() == provisionalTimestamp {
		t.Error("confirmed, it still has the oldest timestamp")
	}
	r.cluster.wantAdvertised(t, "10.1.0.2")
	r.idle()
}

func TestEndpointWithAddressOfAnotherHostIsCutOff(t *testing.T) {
	for name, c := range map[string]struct {
		options string
		attach  func(*testing.T, *fakeKernel)
	}{
		"overlay": {overlayOptions, func(_ *testing.T, k *fakeKernel) { k.moveIn(veth1) }},
		"macvlan": {`{"mode":"macvlan","parent":"eth0","host_access":"true"}`, func(t *testing.T, k *fakeKernel) { t.Helper(); k.carry(t) }},
	} {
		t.Run(name, func(t *testing.T) {
			r, o := ownershipRig(t, c.options)
			*o = ownership{newOwner: "host2"}
			r.applyOwnership(errNotAttached)
			c.attach(t, r.kernel)
			r.applyOwnership(nil)
			r.wantState("cut off", "lost")
			r.cluster.wantAdvertised(t)
			r.idle()

			r.leaveNet1(ep1)
			r.deleteNetwork(net1)
			r.empty()
		})
	}
}

func TestOnlyOverlaysExcludesAddressesThatSwitchesOrRoutersSee(t *testing.T) {
	for _, c := range []struct {
		name, options, space string
		want                 bool
	}{
		{"overlay", overlayOptions, "blue/x", true},
		{"overlay of another IPAM", overlayOptions, "/", false},
		{"LAN", `{"mode":"macvlan","parent":"eth0"}`, "blue/x", false},
		{"routed", `{"mode":"routed"}`, "blue/x", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRigWith(t, newFakeCluster().configure)
			r.ipam.Source = func(netip.Prefix) (netip.Prefix, string) { return netip.Prefix{}, c.space }
			subnet := netip.MustParsePrefix("10.1.0.0/24")
			if r.d.OnlyOverlays("", subnet) {
				t.Error("true without a network of this driver")
			}
			r.must("CreateNetwork", createNetwork(net1, subnet.String(), c.options))
			if got := r.d.OnlyOverlays("", subnet); got != c.want {
				t.Errorf("got %t, want %t", got, c.want)
			}
		})
	}
}
