package unclaimed

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

// Containers without records keep their routes in a shared routing table for as long as the containers exist.
func TestRoutesOfUnrecordedContainersAreNotRemoved(t *testing.T) {
	network := func(bridge string) datapath.State {
		return datapath.State{Bridges: []datapath.Bridge{{Name: bridge}}, Rules: []datapath.Rule{{Link: bridge, Table: 77, Idle: true}}}
	}
	route := func(bridge, to string) datapath.TableRoute {
		return datapath.TableRoute{Table: 77, To: netip.MustParsePrefix(to), Link: bridge}
	}
	records := []Network{{
		State: network("known"), Subnets: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24")}, Addrs: []netip.Addr{netip.MustParseAddr("10.1.0.2")},
	}}
	stay := []datapath.TableRoute{route("known", "10.1.0.3/32"), route("lost", "10.2.0.2/32")}
	gone := []datapath.TableRoute{route("known", "10.1.0.2/32"), route("empty", "10.3.0.2/32")}
	stray := datapath.State{Veths: []datapath.Veth{{Name: "a", Master: "known"}, {Name: "b", Master: "lost"}}, TableRoutes: slices.Concat(stay, gone)}
	stray.Add(network("lost"))
	stray.Add(network("empty"))
	left, rest := Split(stray, records)
	if !slices.Equal(left.TableRoutes, stay) || !slices.Equal(rest.TableRoutes, gone) {
		t.Errorf("kept %v, removed %v", left.TableRoutes, rest.TableRoutes)
	}
	if got := Of(left, "empty").TableRoutes; len(got) > 0 {
		t.Errorf("other networks' routes go with a bridge: %v", got)
	}
}
