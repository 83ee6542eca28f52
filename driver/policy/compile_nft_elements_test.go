package policy

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

func TestNftElementsGiveSameVerdictsAsDecide(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range tiertest.Size(t, 100, 20) {
		p := random(r)
		containers := []Container{{Groups: []string{"a", "b"}}, {Groups: []string{"_a"}}, {Groups: []string{"_a", "b"}}, {Groups: []string{"_"}}}
		onLink := prefixes("2a00:0:0:1::/64", "2a00:0:0:2::/64", "fd00::/64")
		m := NewTable(p, Place{Bridge: "br"}).With(containers, nil).WithOnLink(onLink, containers)
		p = p.WithOnLink(onLink)
		if m == nil {
			continue
		}
		members := []Party{{Member: true}, {Member: true, Groups: []string{"a"}},
			{Member: true, Groups: []string{"b"}}, {Member: true, Groups: []string{"x"}}}
		for _, c := range containers {
			members = append(members, Party{Member: true, Groups: c.Groups})
		}
		others := append(members, Party{Host: true})
		for _, a := range []string{"10.1.0.1", "10.1.2.3", "10.2.0.1", "192.168.1.7", "8.8.8.8", "9.9.9.9", "fd00::1",
			"2a00::1", "2a00:0:0:1::7", "2a00:0:0:2::7", "0.0.0.1", "255.255.255.255", "64:ff9b::a01:203", "64:ff9b::808:808", "64:ff9b::808:809"} {
			others = append(others, Party{Addr: netip.MustParseAddr(a)})
		}
		for _, c := range members {
			els := m.Container(Container{"port", []netip.Prefix{netip.MustParsePrefix("172.18.0.2/16")}, c.Groups, nil})
			for _, o := range others {
				class := classOf(m, o)
				for _, proto := range []datapath.Proto{datapath.TCP, datapath.UDP, ICMP, ICMPv6, 47} {
					for _, port := range []uint16{0, 22, 79, 80, 81, 65535} {
						for into, want := range map[bool]Decision{true: p.Decide(o, c, proto, port), false: p.Decide(c, o, proto, port)} {
							for _, frames := range []bool{false, true} {
								if got := allows(els, frames, into, class, proto, port); got != want.Allowed {
									t.Fatalf("%v, %v, into: %t, protocol %d, port %d: the elements say %t, Decide says %v\n%s",
										o, c, into, proto, port, got, want, p)
								}
							}
						}
					}
				}
			}
		}
	}
}

// randomZones has the addresses that the rules of a random policy can name.
var randomZones = []string{"lan", "10.0.0.0/8", "10.1.0.0/16", "8.8.8.8", "0.0.0.0/0", "fd00::/8", "64:ff9b::a00:0/104", "2a00:0:0:2::/63"}

func random(r *rand.Rand) (p Policy) {
	sides := append([]string{"a", "b", "c", "*", "any", "host", "internet"}, randomZones...)
	ports := []string{"", " tcp", " tcp 80", " tcp 22,80-90", " udp 80", " icmp", " tcp 1-79 udp"}
	rules := func() (list []Rule) {
		for range r.IntN(4) {
			text := fmt.Sprintf("%s,%s -> %s%s", sides[r.IntN(len(sides))], sides[r.IntN(3)], sides[r.IntN(len(sides))], ports[r.IntN(len(ports))])
			one, err := ParseRules(text)
			if err != nil {
				panic(err)
			}
			list = append(list, one...)
		}
		return list
	}
	return Policy{Closed: r.IntN(2) == 0, Allow: rules(), Deny: rules(), Egress: []Egress{"", EgressAny, EgressInternet, EgressLAN, EgressNone}[r.IntN(5)]}
}

func classOf(m *Table, p Party) datapath.Class {
	if p.Host {
		return datapath.ClassHost
	}
	if p.Member {
		return m.classes[m.key(p.Groups)]
	}
	var found, byDefault datapath.Class
	for _, e := range m.Network() {
		if e.Set == defaultSetOf(p.Addr) && e.Net.Contains(p.Addr) {
			byDefault = e.Class
		}
		if e.Set == datapath.SetOutside && e.Net.Contains(p.Addr) {
			if found != 0 {
				panic("two classes for " + p.Addr.String())
			}
			found = e.Class
		}
	}
	return cmp.Or(found, byDefault)
}

var lanRanges = datapath.LANRanges()

// defaultSetOf returns the set that has the class of an address which is not listed.
func defaultSetOf(a netip.Addr) datapath.Set {
	if slices.ContainsFunc(lanRanges, func(r netipx.IPRange) bool { return r.Contains(a) }) {
		return datapath.SetOutsideLAN
	}
	return datapath.SetOutsideDefault
}

// allows evaluates the elements as the kernel's rules do.
func allows(els []datapath.Element, frames, into bool, class datapath.Class, proto datapath.Proto, port uint16) bool {
	rules, shut := datapath.SetInto, datapath.SetShutIn
	switch {
	case frames && into:
		rules, shut = datapath.SetFrameInto, datapath.SetFrameShutIn
	case frames:
		rules, shut = datapath.SetFrameOutOf, datapath.SetFrameShutOut
	case !into:
		rules, shut = datapath.SetOutOf, datapath.SetShutOut
	}
	best, allowed := 0, true
	for _, e := range els {
		switch {
		case e.Set == shut && (into || e.Class == class) && best == 0:
			allowed = false
		case e.Set != rules || e.Class != class:
		case e.Proto == 0 && best < 2:
			best, allowed = 1, !e.Deny
		case e.Proto == proto && e.Port <= port && port <= e.Port+e.More:
			if rank := 3 - min(int(e.More), 1); rank > best {
				best, allowed = rank, !e.Deny
			}
		}
	}
	return allowed
}
