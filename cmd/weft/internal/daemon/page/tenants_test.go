package page

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestTenantsKeepTheirNamesAndFindings(t *testing.T) {
	h := hoststatus.Empty()
	h.Phase = hoststatus.Serving
	addr := netip.MustParsePrefix("10.0.0.2/24")
	for _, tenant := range []string{"red", "blue"} {
		h.Networks = append(h.Networks, status.Network{
			ID: tenant, Options: map[string]string{"tenant": tenant}, Subnets: []status.Subnet{{Pool: addr.Masked()}},
		})
		h.Endpoints = append(h.Endpoints, status.Endpoint{ID: tenant + "-db", Network: tenant, Addrs: []netip.Prefix{addr}})
		h.Pools = append(h.Pools, poolstatus.Pool{
			Pool: "10.0.0.0/24", Space: "tenant=" + tenant, Names: []poolstatus.Name{{Name: tenant + "-db", Address: addr.Addr(), Held: true}},
		})
	}
	h.Pools[1].Warning = "full"
	p := draw("alpha", h, nil, listing.Inventory{})
	for i, e := range h.Endpoints {
		if got := p.Endpoints[i].Name; got != e.ID {
			t.Errorf("%s is named %q", e.ID, got)
		}
	}
	if len(p.Findings) != 1 || !slices.Equal(p.Findings[0].Items, []string{"network blue"}) {
		t.Errorf("blue's pool is full, and the findings are %+v", p.Findings)
	}
}

func TestAddressConflictMarksOnlyItsOwnOverlay(t *testing.T) {
	s := newSite()
	s.network("overlay", "10.44.0.0/16", 4242, "red")
	s.network("overlay", "10.44.0.0/16", 4243, "blue")
	s.network("bridge", "10.44.0.0/16", 0, "green")
	s.other("beta", 2, 1)
	s.reports[0].Advertisement.Endpoints[0].Addrs[0] = netip.MustParseAddr("10.44.0.2")
	s.Cluster.Disputes = []cluster.Conflict{{ID: "10.44.0.2", VNI: 4242}, {ID: "id-beta", VNI: 4242}}
	p := draw("alpha", s.Host, s.reports, s.docker)
	for i, want := range []State{Conflict, OK, OK, Conflict} {
		if e := p.Endpoints[i]; e.State != want {
			t.Errorf("the endpoint on %s is %s, want %s", e.Network, e.State, want)
		}
	}
	if p.Hosts[1].State != Conflict {
		t.Errorf("the host of the second conflict is %s", p.Hosts[1].State)
	}
}
