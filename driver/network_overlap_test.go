package driver

import (
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

const switchedBridge = `{"egress":"engine","com.docker.network.bridge.inhibit_ipv4":"true"}`

// hasElement reports whether a set has an element.
func (r *rig) hasElement(set datapath.Set) bool {
	return slices.ContainsFunc(r.kernel.ownedLocked().Elements, func(e datapath.Element) bool { return e.Set == set })
}

func TestContainerJoinsOnlyOneOfTwoOverlappingNetworks(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", switchedBridge))
	r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", switchedBridge))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("CreateEndpoint", createEndpoint(net2, ep2, "10.1.0.2/24", ""))
	r.must("Join", joinBody(net1, ep1))
	r.refused("Join", joinBody(net2, ep2), "overlaps", "docker network disconnect "+record.Short(net1))
	r.must("Leave", ids(net1, ep1))
	r.must("Join", joinBody(net2, ep2))
}

func TestAddressOnOverlappingNetworkIsNoSourceOnOthers(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", switchedBridge))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("CreateEndpoint", createEndpoint(net2, ep2, "10.2.0.2/24", ""))
	r.must("Join", joinBody(net1, ep1))
	r.must("Join", joinBody(net2, ep2))
	source := datapath.Element{Set: datapath.SetSources, Link: record.HostEnd(ep2), Net: prefixes("10.1.0.2/32")[0]}
	overlapping := strings.Repeat("7", 64)
	r.must("CreateNetwork", createNetwork(overlapping, "10.1.0.0/24", switchedBridge))
	if slices.Contains(r.kernel.ownedLocked().Elements, source) {
		t.Error("the container may send from an address that the overlapping network has too")
	}
	r.must("DeleteNetwork", `{"NetworkID":"`+overlapping+`"}`)
	if !slices.Contains(r.kernel.ownedLocked().Elements, source) {
		t.Error("the overlapping network is gone, and the container may not send from its address")
	}
}

func TestOverlayIsExposedOnlyWithoutOverlappingNetwork(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.host.addressed = nil
	const other = `{"mode":"overlay","vni":"1","egress":"engine"}`
	r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", other))
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"overlay","vni":"2","egress":"engine","deny":"* -> *"}`))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	host := prefixes("10.1.0.9/24")
	if err := r.d.Expose(t.Context(), net1, host); err == nil || !strings.Contains(err.Error(), "overlaps") {
		t.Fatalf("expose beside an overlapping network: %v", err)
	}
	r.must("DeleteNetwork", `{"NetworkID":"`+net2+`"}`)
	if err := r.d.Expose(t.Context(), net1, host); err != nil {
		t.Fatal(err)
	}
	if !r.hasElement(datapath.SetMember) {
		t.Error("the policy does not apply to the exposed host")
	}
	r.idle()
	r.refused("CreateNetwork", createNetwork(net2, "10.1.0.0/24", other), "overlaps")
	if err := r.d.Expose(t.Context(), net1, nil); err != nil {
		t.Fatal(err)
	}
	if r.hasElement(datapath.SetMember) {
		t.Error("the host has left, and still knows the container by its address")
	}
}

func TestOverlappingVLANsPublishNoPorts(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0.10"}`))
	r.must("CreateNetwork", createNetwork(net2, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0.20"}`))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("CreateEndpoint", createEndpoint(net2, ep2, "10.1.0.2/24", ""))
	r.must("Join", joinAlone(net2, ep2))
	withPort := strings.Replace(joinAlone(net1, ep1), `portmap":[`, `portmap":[`+binding(6, 80, "", 8080, 8080), 1)
	r.refused("Join", withPort, "publish ports", "overlaps")
}
