package page

import "testing"

func TestLeaseIsShownOnlyOnItsOwnLAN(t *testing.T) {
	s := newSite()
	s.network("macvlan", "192.168.1.0/24", 0, "leased")
	s.network("macvlan", "192.168.1.0/24", 0, "static")
	s.Networks[1].Link = "eth1"
	s.leaseFirstNetwork(created)
	s.Pools[0].DHCP.Leases[0].MAC = "02:00:00:00:00:01" // as with ipvlan
	p := draw("alpha", s.Host, nil, s.docker)
	if got := p.Endpoints[0].Leases; len(got) != 1 || !got[0].Expires.Equal(created) {
		t.Errorf("the leased address has %v", got)
	}
	if got := p.Endpoints[1].Leases; len(got) != 0 {
		t.Errorf("the same address on another LAN has %v", got)
	}
}
