package infoblox_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"go4.org/netipx"

	"github.com/weftnet/weft/contrib/weft-ipam/ledger"
	lt "github.com/weftnet/weft/contrib/weft-ipam/ledger/ledgertest"
	"github.com/weftnet/weft/internal/ipamapi"
)

// span returns the addresses from one offset in a subnet to another.
func span(p netip.Prefix, first, last int) netipx.IPRange {
	return netipx.IPRangeFrom(lt.Nth(p, first), lt.Nth(p, last))
}

func inRange(value string) map[string]string { return map[string]string{"range": value} }

// join makes host a a user of a network, and returns a request for its addresses.
func join(s *lt.Site, subnet netip.Prefix, options map[string]string) ipamapi.Request {
	q := ipamapi.Request{Host: "a", Key: "n", Subnet: subnet, Options: options}
	q.Network = s.Must(lt.Network, q).Network
	return q
}

// takesNext checks which address a request for the next free one gets.
func takesNext(t *testing.T, s *lt.Site, q ipamapi.Request, want netip.Addr) {
	t.Helper()
	q.Key = fmt.Sprintf("%x", want.AsSlice())
	if got := s.Must(lt.Take, q).Address; got != want {
		t.Errorf("with the options %v: got %s, want %s", q.Options, got, want)
	}
}

func TestEmulatedInfobloxAllocatesFromRange(t *testing.T) {
	t.Parallel()
	for _, p := range lt.Plans {
		for _, association := range []string{reservedRange, dhcpRange} {
			for _, value := range []string{"Static hosts", span(p.Lab, 5, 8).String(), lt.Nth(p.Lab, 5).String() + "-8"} {
				e := emulate(t)
				e.plantRange(association, "Printers", span(p.Lab, 20, 29))
				e.plantRange(association, "Static hosts", span(p.Lab, 5, 8))
				e.plantAddress("HOST", "default", lt.Nth(p.Lab, 6))
				s := lt.Start(t, e)
				before := s.Dump()
				q := join(s, p.Lab, inRange(value))
				takesNext(t, s, q, lt.Nth(p.Lab, 5))
				takesNext(t, s, q, lt.Nth(p.Lab, 7))

				q.Address = lt.Nth(p.Lab, 6)
				s.Refused(lt.Take, q, "not free")
				for _, offset := range []int{8, 40} { // --ip may be in the range or outside
					q.Address = lt.Nth(p.Lab, offset)
					s.Must(lt.Take, q)
				}
				q.Key, q.Address = "full", netip.Addr{}
				s.Refused(lt.Take, q, "Cannot find 1 available")
				s.Must(lt.Release, q)
				s.Has(before)
			}
		}
	}
}

func TestEmulatedInfobloxFollowsResizedRangeByName(t *testing.T) {
	t.Parallel()
	e, lab := emulate(t), lt.Plans[0].Lab
	r := e.plantRange(reservedRange, "Docker", span(lab, 10, 10))
	s := lt.Start(t, e)
	q := join(s, lab, inRange("Docker"))
	takesNext(t, s, q, lt.Nth(lab, 10))
	s.Locked(func() { r.fields["end_addr"] = lt.Nth(lab, 19).String() })
	takesNext(t, s, q, lt.Nth(lab, 11))

	s.Locked(func() { r.fields["name"] = "Printers" })
	s.Refused(lt.Take, q, "has no such range")
}

func TestEmulatedInfobloxReservesGatewayInRange(t *testing.T) {
	t.Parallel()
	e, bare := emulate(t), lt.Plans[0].Bare
	e.plantRange(reservedRange, "Static", span(bare, 1, 9))
	s := lt.Start(t, e)
	takesNext(t, s, join(s, bare, inRange("Static")), lt.Nth(bare, 2))
}

func TestEmulatedInfobloxAppliesIPv4RangeOnlyToIPv4(t *testing.T) {
	t.Parallel()
	lab6 := lt.Plans[1].Lab
	s := lt.Start(t, emulate(t))
	takesNext(t, s, join(s, lab6, inRange("10.1.0.10-19")), lt.Nth(lab6, 2))
}

func TestEmulatedInfobloxNamesRangesOfFullNetwork(t *testing.T) {
	t.Parallel()
	e, lab := emulate(t), lt.Plans[0].Lab
	e.plantRange(reservedRange, "Static", span(lab, 1, 99))
	e.plantRange(dhcpRange, "", span(lab, 100, 253))
	s := lt.Start(t, e)
	q := join(s, lab, nil)
	takesNext(t, s, q, lt.Nth(lab, 254))
	s.Refused(lt.Take, q, `with server.range: "Static" (10.1.0.1-10.1.0.99), 10.1.0.100-10.1.0.253`)

	s.Must(lt.Release, q)
	takesNext(t, s, join(s, lab, inRange("Static")), lt.Nth(lab, 2))
}

func TestEmulatedInfobloxRefusesNetworkWithoutTheRange(t *testing.T) {
	t.Parallel()
	e, p := emulate(t), lt.Plans[0]
	e.plantRange(reservedRange, "Static", span(p.Lab, 10, 19))
	e.plantRange(reservedRange, "Twice", span(p.Lab, 20, 29))
	e.plantRange(dhcpRange, "Twice", span(p.Lab, 30, 39))
	s := lt.Start(t, e)
	const choices = `one of these: "Static" (10.1.0.10-10.1.0.19), "Twice"`
	for value, words := range map[string]string{
		"static": choices, "10.1.0.10-15": choices, "10.1.0.19-10": choices, "10.1.0.0/24": choices,
		"Twice": "2 ranges have this name", "": "is empty",
	} {
		s.Refused(lt.Network, ipamapi.Request{Host: "a", Key: "n", Subnet: p.Lab, Options: inRange(value)}, words)
	}
	for _, value := range []string{"Static", "10.1.0.10-19"} {
		s.Refused(lt.Network, ipamapi.Request{Host: "a", Key: "n", Subnet: p.Bare, Options: inRange(value)}, "no range in 10.2.0.0/24")
		s.Refused(lt.Network, ipamapi.Request{Host: "a", Key: "n", PrefixLength: 24, Options: inRange(value)}, "choose its network")
	}
}

func TestEmulatedInfobloxGivesEachRequestOfBatchItsRange(t *testing.T) {
	t.Parallel()
	e, lab := emulate(t), lt.Plans[0].Lab
	e.plantRange(reservedRange, "A", span(lab, 10, 19))
	e.plantRange(reservedRange, "B", span(lab, 20, 29))
	s := lt.Start(t, e)
	requests := []ipamapi.Request{
		{Host: "a", Key: "1", Options: inRange("A")},
		{Host: "b", Key: "2", Options: inRange("B")},
		{Host: "c", Key: "3"},
		{Host: "d", Key: "4", Options: inRange("A")},
	}
	got, err := batchCreator(t, s).CreateAddresses(t.Context(), ledger.Network{Space: "default", Subnet: lab}, requests)
	want := []netip.Addr{lt.Nth(lab, 10), lt.Nth(lab, 20), lt.Nth(lab, 2), lt.Nth(lab, 11)}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v and error %v, want %v", got, err, want)
	}
}
