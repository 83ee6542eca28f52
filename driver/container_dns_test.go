package driver

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/listing"
)

func TestDNSOptionNeedsEngineSocket(t *testing.T) {
	r := newRig(t)
	r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"dns":"true"}`), "option dns", "weft install --docker-socket")
	r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"names":"a.test=web"}`), "option names", "weft install --docker-socket")
	r = newRigWith(t, func(c *testConfig) {
		c.Names = func(context.Context, string) ([]listing.Container, error) { return nil, nil }
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"dns":"true"}`))
	if n := r.d.statusFromMemory().Networks[0]; n.Warning != "" {
		t.Errorf("with the socket: %s", n.Warning)
	}
	r.change = func(*testConfig) {}
	r.restart()
	if n := r.d.statusFromMemory().Networks[0]; n.Warning == "" || !strings.Contains(n.Remedy, "weft install --docker-socket") {
		t.Errorf("without the socket: warning %q, remedy %q", n.Warning, n.Remedy)
	}
}

// TestDNSFollowsContainerRename has a container that was started as web and renamed, and a new container named web.
func TestDNSFollowsContainerRename(t *testing.T) {
	listed := []listing.Container{{ID: "c1", Endpoint: ep1, Network: "shop", Names: []string{"web"}}}
	r := newRigWith(t, func(c *testConfig) {
		c.Names = func(context.Context, string) ([]listing.Container, error) { return slices.Clone(listed), nil }
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"dns":"true"}`))
	n, first, second := r.d.lookup(net1), netip.MustParseAddr("10.1.0.2"), netip.MustParseAddr("10.1.0.3")
	r.startOn(net1, ep1, "10.1.0.2/24")
	r.d.readNames(t.Context(), n)

	listed[0].Names = []string{"old"}
	listed = append(listed, listing.Container{ID: "c2", Endpoint: ep2, Network: "shop", Names: []string{"web"}})
	r.startOn(net1, ep2, "10.1.0.3/24")
	r.d.readNames(t.Context(), n)
	if got := r.d.AddressesOf(n.rec, "web"); !slices.Equal(got, []netip.Addr{second}) {
		t.Errorf("web has the addresses %v", got)
	}
	if id, _ := r.d.ContainerAt(n.rec, first); id != "c1" || r.d.NameOf(n.rec, first) != "old" {
		t.Errorf("container %q has the name %q", id, r.d.NameOf(n.rec, first))
	}
	r.must("Leave", ids(net1, ep1))
	if _, ok := r.d.ContainerAt(n.rec, first); ok || r.d.NameOf(n.rec, first) != "" {
		t.Error("a container that has left keeps its address")
	}
}
