package driver

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// watchNames runs WatchNames until the returned function is called.
func (r *rig) watchNames() (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	d, ended := r.d, make(chan error)
	go func() { ended <- d.WatchNames(ctx) }()
	return func() {
		cancel()
		if err := <-ended; err != nil {
			r.t.Error(err)
		}
	}
}

// nameOf returns the name that the driver has for an endpoint's container.
func (r *rig) nameOf(network, endpoint string) string {
	r.d.mu.Lock()
	defer r.d.mu.Unlock()
	return r.d.networks[network].endpoints[endpoint].nameLocked()
}

// awaitName waits until the driver has a name for an endpoint's container, and has applied it.
func (r *rig) awaitName(net, id, name string) {
	r.t.Helper()
	waittest.Until(r.t, "the container's name is "+name, func() bool { return r.nameOf(net, id) == name })
	if err := r.d.withEndpoint(net, id, func(*network, *endpoint) error { return nil }); err != nil {
		r.t.Fatal(err)
	}
}

func TestContainerNameComesFromAddressRequest(t *testing.T) {
	r := newRigWith(t, func(c *testConfig) {
		c.RequestedBy = func(_ string, _ netip.Prefix, a netip.Addr) string {
			return map[string]string{"10.1.0.2": "web"}[a.String()]
		}
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.3/24", ""))
	if one, two := r.nameOf(net1, ep1), r.nameOf(net1, ep2); one != "web" || two != "" {
		t.Errorf("names %q and %q, want web and none", one, two)
	}
}

// TestContainerNameIsPolledFromEngineSocket has an engine that lists the container only at the third query.
func TestContainerNameIsPolledFromEngineSocket(t *testing.T) {
	var requests atomic.Int32
	r := newRigWith(t, func(c *testConfig) {
		c.Names = func(context.Context, string) ([]listing.Container, error) {
			if requests.Add(1) < 3 {
				return nil, nil
			}
			return []listing.Container{{ID: "c1", Endpoint: ep1, Names: []string{"web"}}}, nil
		}
	})
	defer r.watchNames()()
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("Join", joinBody(net1, ep1))
	r.must("ProgramExternalConnectivity", program(net1, ep1))
	r.mustAdd("8080:80") // A network with a port from `weft publish` needs the names of its containers.
	r.awaitName(net1, ep1, "web")
	if due, _ := r.d.dueForNames(time.Now().Add(listing.PollIdle)); len(due) > 0 {
		t.Error("the driver asks again, although it has all names")
	}
}
