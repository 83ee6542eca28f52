package page

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// site is a cluster as this host sees it.
type site struct {
	hoststatus.Host
	reports  []cluster.Report
	docker   listing.Inventory
	recorded []connections.Network
	began    time.Time
	rates    map[string]counters // the traffic per second, by endpoint ID
}

// config returns the page of a host that serves only itself, and lacks Docker's socket.
func (s *site) config() Config {
	return Config{
		Name:         "alpha",
		Token:        testToken,
		OpenTopology: true,
		Connections:  func(context.Context) ([]connections.Network, error) { return s.recorded, nil },
		Reports:      func() []cluster.Report { return s.reports },
		Watch: hoststatus.NewWatch(func(context.Context) (hoststatus.Host, error) { return s.Host, nil }, func(each func(string, datapath.Traffic)) error {
			t := time.Since(s.began).Seconds()
			for _, e := range s.Endpoints {
				if r, ok := s.rates[e.ID]; ok {
					each(e.Link, datapath.Traffic{
						In:  datapath.Count{Bytes: uint64(float64(r.SentBytes) * t)},
						Out: datapath.Count{Bytes: uint64(float64(r.ReceivedBytes) * t), Drops: uint64(float64(r.Dropped) * t)},
					})
				}
			}
			return nil
		}),
	}
}

func (s *site) configWithSocket() Config {
	c := s.config()
	c.Docker = func(context.Context) listing.Inventory { return s.docker }
	return c
}

var created = time.Date(2026, 12, 1, 9, 0, 0, 0, time.UTC)

func newSite() *site {
	s := &site{Host: hoststatus.Empty(), began: time.Now().Add(-time.Hour), rates: map[string]counters{}}
	s.Version, s.Phase, s.Drift.Checked = "0.1.0", hoststatus.Serving, created
	return s
}

// network adds a network of this host.
func (s *site) network(mode, subnet string, vni uint32, names ...string) {
	id := fmt.Sprintf("%012x", 0xa1b2c3d40000+len(s.Networks)) + strings.Repeat("0", 52)
	n := status.Network{
		ID: id, Mode: mode, Link: "wf" + id[:12], Egress: "driver", MTU: 1500, VNI: vni, Created: created, Endpoints: len(names),
		Subnets: []status.Subnet{{Pool: netip.MustParsePrefix(subnet)}}, Options: map[string]string{},
	}
	p := poolstatus.Pool{Pool: subnet, Space: "weft-local", Size: "254", Used: uint64(len(names)) + 1}
	first := n.Subnets[0].Pool.Addr().Next()
	n.Subnets[0].Gateway = first.String()
	switch mode {
	case "overlay":
		n.Egress, n.MTU, n.Port, n.Underlay, n.Subnets[0].Gateway = "engine", 1450, 4793, netip.MustParseAddr("192.168.1.11"), ""
	case "macvlan":
		n.Link = "eth0"
	}
	s.Networks = append(s.Networks, n)
	for i, name := range names {
		first = first.Next()
		e := status.Endpoint{
			ID: fmt.Sprintf("%012x", 0xe0d0c0b00000+len(s.Endpoints)) + strings.Repeat("0", 52), Network: id, Link: fmt.Sprintf("wfv%09x", len(s.Endpoints)),
			Addrs: []netip.Prefix{netip.PrefixFrom(first, n.Subnets[0].Pool.Bits())}, MAC: datapath.HashMAC(id + name), State: "up", Created: created,
		}
		s.Endpoints = append(s.Endpoints, e)
		p.Names = append(p.Names, poolstatus.Name{Name: name, Address: first, Held: true})
		s.rates[e.ID] = counters{ReceivedBytes: uint64(1000 << (3 * (i % 5))), SentBytes: uint64(40000 * (i % 4))}
	}
	s.Pools = append(s.Pools, p)
}

// other adds a peer with endpoints on network 10.44.0.0/16, VNI 4242.
func (s *site) other(name string, third byte, endpoints int) *cluster.Peer {
	vtep := netip.AddrFrom4([4]byte{192, 168, 1, 11 + third})
	s.Cluster.Peers = append(s.Cluster.Peers, cluster.Peer{
		ID: "id-" + name, Name: name, VTEP: vtep, Networks: []uint32{4242}, Tunnel: &cluster.Tunnel{Sent: 900, Received: 900, Answered: 899},
	})
	a := cluster.Advertisement{
		Host: "id-" + name, Name: name, VNI: 4242, Version: 1, VTEP: vtep, Port: 4793, MTU: 1450,
		Subnets: []netip.Prefix{netip.MustParsePrefix("10.44.0.0/16")},
	}
	for i := range endpoints {
		addr := netip.AddrFrom4([4]byte{10, 44, third, byte(10 + i)})
		a.Endpoints = append(a.Endpoints, cluster.Endpoint{MAC: datapath.HashMAC(name + addr.String()), Addrs: []netip.Addr{addr}, Timestamp: 1})
	}
	s.reports = append(s.reports, cluster.Report{Advertisement: a})
	return &s.Cluster.Peers[len(s.Cluster.Peers)-1]
}

// shop is a small cluster with one problem of each kind.
func shop() *site {
	s := newSite()
	s.network("overlay", "10.44.0.0/16", 4242, "web", "api", "worker", "cache")
	s.network("bridge", "172.20.0.0/24", 0, "db", "backup", "metrics")
	s.network("macvlan", "192.168.1.0/24", 0, "dns", "printer")
	s.other("beta", 2, 5)
	s.other("gamma", 3, 3).Unreachable = created
	s.Pools[0].Names = append(s.Pools[0].Names, poolstatus.Name{Name: "web2", Address: netip.MustParseAddr("10.44.2.10"), Held: true, Host: "beta"})
	s.Endpoints[0].Ports = []status.Port{{Proto: "tcp", Host: "0.0.0.0:8080", Container: netip.MustParseAddrPort("10.44.0.2:80")}}
	s.Endpoints[5].State = "left"
	s.Endpoints[7].State = "lost"
	maps.DeleteFunc(s.rates, func(id string, _ counters) bool { return id == s.Endpoints[5].ID || id == s.Endpoints[7].ID })
	s.rates[s.Endpoints[6].ID] = counters{ReceivedBytes: 70000, Dropped: 12}
	s.reports[0].Advertisement.Endpoints[4].Addrs[0] = s.Endpoints[3].Addrs[0].Addr()
	twice := s.Endpoints[3].Addrs[0].Addr().String()
	s.Cluster.Disputes = []cluster.Conflict{{
		ID: twice, Reason: twice + " is claimed by host alpha and by host beta",
		Remedy: "connect the container on host beta again, with another address",
	}}
	return s
}

// big returns a cluster with 500 endpoints on ten hosts.
func big() *site {
	s := newSite()
	var names []string
	for i := range 25 {
		names = append(names, fmt.Sprintf("app-%d", i))
	}
	s.network("overlay", "10.44.0.0/16", 4242, names...)
	s.network("bridge", "172.20.0.0/24", 0, names...)
	for i := range 9 {
		s.other(fmt.Sprintf("node-%d", i+2), byte(i+2), 50)
	}
	s.Endpoints[30].State = "lost"
	s.rates[s.Endpoints[4].ID] = counters{ReceivedBytes: 5000, Dropped: 3}
	return s
}
