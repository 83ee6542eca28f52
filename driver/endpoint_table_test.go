package driver

import "testing"

// TestEndpointOnTwoNetworks: the names of an endpoint's links follow from its ID, so that another network must not have
// the same one: it would take the container off the first.
func TestEndpointOnTwoNetworks(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", "{}"))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", "{}"))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	before := r.kernel.text()
	r.refused("CreateEndpoint", createEndpoint(net2, ep1, "10.2.0.2/24", ""), "network 1a2b3c4d5e6f has it")
	if after := r.kernel.text(); after != before {
		t.Errorf("before\n%s\nafter\n%s", before, after)
	}
}
