package infoblox_test

import (
	"errors"
	"strings"
	"testing"

	lt "github.com/weftnet/weft/contrib/weft-ipam/ledger/ledgertest"
	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
)

// A host repeats a release after any error but a refusal.
func TestEmulatedInfobloxHasDeniedReleaseRepeated(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		subnet, denied string
		call           lt.Call
		shared         bool // another host uses the network too
		want           string
	}{
		{"10.2.9.0/24", "fixedaddress", lt.Give, false, "delete 10.2.9.2: Infoblox answers 400: No permission"},
		{"10.2.9.0/24", "fixedaddress", lt.Release, false, "delete 10.2.9.2: "},
		{"10.2.9.0/24", "network", lt.Release, false, "delete 10.2.9.0/24: "},
		{"fd00:2:0:9::/64", "ipv6network", lt.Release, false, "delete fd00:2:0:9::/64: "},
		{"10.2.9.0/24", "network", lt.Release, true, "Write permission"},
	} {
		e := emulate(t)
		s := lt.Start(t, e)
		before := s.Dump()
		q := join(s, lt.P(c.subnet), nil)
		q.Address = s.Must(lt.Take, q).Address
		other := ipamapi.Request{Host: "b", Key: "n", Subnet: q.Subnet}
		if c.shared {
			s.Must(lt.Network, other)
		}

		s.Locked(func() { e.denied = c.denied })
		_, err := c.call(s.Backend, t.Context(), q)
		if err == nil || errors.As(err, new(server.Refusal)) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s is denied: got %#v, want no refusal, but an error with %q", c.denied, err, c.want)
		}

		s.Locked(func() { e.denied = "" })
		s.Must(c.call, q)
		s.Must(lt.Release, q)
		s.Must(lt.Release, other)
		s.Has(before)
	}
}

func TestEmulatedInfobloxDeletesNetworkWithDiscoveredAddresses(t *testing.T) {
	t.Parallel()
	for _, subnet := range []string{"10.2.9.0/24", "fd00:2:0:9::/64"} {
		e := emulate(t)
		s := lt.Start(t, e)
		before := s.Dump()
		q := join(s, lt.P(subnet), nil)
		container := s.Must(lt.Take, q).Address
		s.Locked(func() {
			e.plantAddress("UNMANAGED", "default", lt.Nth(q.Subnet, 1))
			e.plantAddress("UNMANAGED", "default", container)
		})
		s.Must(lt.Release, q)
		s.Has(before)
	}
}
