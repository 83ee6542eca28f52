package driver

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
)

const engineEgress = `{"mode":"overlay","vni":"4242","egress":"engine"}`

func prefixes(list ...string) (out []netip.Prefix) {
	for _, p := range list {
		out = append(out, netip.MustParsePrefix(p))
	}
	return out
}

// TestExposeGivesHostAnAddressUntilRemoved checks that the host gets an address like a container, and keeps it until
// the user removes it.
func TestExposeGivesHostAnAddressUntilRemoved(t *testing.T) {
	r, c := newSpanningRig(t)
	r.host.addressed = nil
	r.must("CreateNetwork", createDual(engineEgress))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
	bridge := func() []netip.Prefix { return r.kernel.ownedLocked().Bridges[0].Addrs }
	for _, given := range [][]netip.Prefix{prefixes("10.1.0.8/32"), prefixes("10.1.0.9/24", "fd00:1::9/64"), prefixes("10.1.0.9/24", "fd00:1::9/64")} {
		if err := r.d.Expose(t.Context(), net1, given); err != nil {
			t.Fatal(err)
		}
		r.idle()
	}
	want := prefixes("10.1.0.9/24", "fd00:1::9/64")
	if got := bridge(); !slices.Equal(got, want) {
		t.Errorf("the bridge has %v, want %v", got, want)
	}
	c.wantAdvertised(t, "10.1.0.2", "10.1.0.9")
	r.refused("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.9/24", "fd00:1::3/64"), "10.1.0.9", "weft expose")
	if by, ok := r.d.Elsewhere("", netip.MustParsePrefix("10.1.0.0/24"))(netip.MustParseAddr("10.1.0.9")); !ok {
		t.Errorf("an address pool would assign the host's address: %q", by)
	}
	r.restart()
	r.idle()
	c.wantAdvertised(t, "10.1.0.2", "10.1.0.9")
	if got := bridge(); !slices.Equal(got, want) {
		t.Errorf("after a restart, the bridge has %v", got)
	}
	if err := r.d.Expose(t.Context(), net1, nil); err != nil {
		t.Fatal(err)
	}
	if got := bridge(); len(got) != 0 {
		t.Errorf("taken back, and the bridge has %v", got)
	}
	c.wantAdvertised(t, "10.1.0.2")
}

// TestExposeRefusesUnusableAddresses checks that each refusal says why in one line, and changes nothing.
func TestExposeRefusesUnusableAddresses(t *testing.T) {
	r, c := newSpanningRig(t)
	r.host.addressed = nil
	r.must("CreateNetwork", createDual(engineEgress))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
	c.elsewhere[netip.MustParseAddr("10.1.0.5")] = "two"
	before := r.kernel.text()
	refused := func(network, addrs, word string) {
		t.Helper()
		err := r.d.Expose(t.Context(), network, prefixes(strings.Fields(addrs)...))
		if err == nil || !strings.Contains(err.Error(), word) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v, want %q", addrs, err, word)
		}
	}
	refused(net1, "10.1.0.2/24", "is in use: endpoint")
	refused(net1, "10.1.0.5/24", "on host two")
	refused(net1, "10.9.0.5/24", "none of the network's subnets")
	refused(net1, "10.1.0.7/16", "write 10.1.0.7/24")
	refused(net1, "10.1.0.0/24", "not a usable host address")
	refused(net1, "10.1.0.255/24", "not a usable host address")
	refused(net1, "10.1.0.7/24 10.1.0.8/24", "one address of each family")
	refused("no", "10.1.0.7/24", "not on this host")
	r.host.addressed = map[string][]netip.Prefix{"eth7": prefixes("10.1.0.77/24")}
	refused(net1, "10.1.0.7/24", "eth7")
	r.host.addressed = nil
	if after := r.kernel.text(); after != before {
		t.Errorf("changed\n%s\nto\n%s", before, after)
	}
}

// On a network that does not span hosts, the host does not need an address from Expose, or cannot have one.
func TestExposeRefusesUnsuitableNetworks(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	if err := r.d.Expose(t.Context(), net1, prefixes("10.1.0.9/24")); err == nil || !strings.Contains(err.Error(), "host_access") {
		t.Error(err)
	}
	r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", strings.Replace(overlayOptions, "{", `{"egress":"`+string(record.EgressDriver)+`",`, 1)))
	if err := r.d.Expose(t.Context(), net1, prefixes("10.1.0.9/24")); err == nil || !strings.Contains(err.Error(), "egress=driver") {
		t.Error(err)
	}
}
