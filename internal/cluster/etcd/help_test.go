package etcd

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

const testGrace = 10 * time.Minute

func vtep(host int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(host + 1)}) }

func mac(n int) datapath.MAC { return datapath.MAC{2, 0, 0, 0, byte(n >> 8), byte(n)} }

func addr(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)}) }

// advertise returns an advertisement as the driver would set it.
func advertise(host int, vni uint32, endpoints ...cluster.Endpoint) cluster.Advertisement {
	return cluster.Advertisement{
		Host: id(host), Name: fmt.Sprintf("host-%d", host), VNI: vni, VTEP: vtep(host), Port: 4789, MTU: 1450,
		Subnets: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}, Endpoints: endpoints,
	}
}

func id(host int) string { return fmt.Sprintf("%c", 'a'+host) }

// later returns the advertisement with the given version.
func later(p cluster.Advertisement, version uint64) cluster.Advertisement {
	p.Version = version
	return p
}
