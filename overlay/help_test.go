package overlay

import (
	"fmt"
	"math"
	"net/netip"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

const end = uint64(math.MaxInt64) // the highest possible timestamp

func vtep(host int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(host + 1)}) }

func mac(n int) datapath.MAC { return datapath.MAC{2, 0, 0, 0, byte(n >> 8), byte(n)} }

// advertise returns an advertisement as the driver would set it.
func advertise(host int, vni uint32) cluster.Advertisement {
	return cluster.Advertisement{
		Host: id(host), Name: fmt.Sprintf("host-%d", host), VNI: vni, VTEP: vtep(host), Port: 4789, MTU: 1450,
		Subnets: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")},
	}
}

func id(host int) string { return fmt.Sprintf("%c", 'a'+host) }

func until(t *testing.T, d time.Duration, what string, f func() bool) time.Duration {
	t.Helper()
	start := time.Now()
	for !f() {
		if time.Since(start) > d {
			t.Fatalf("%s: not within %v", what, d)
		}
		time.Sleep(time.Millisecond)
	}
	return time.Since(start)
}
