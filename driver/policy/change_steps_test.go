package policy

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// The lookups that decide about a packet, in the order of the kernel's rules.
const (
	lookUpMember = iota
	lookUpZone
	lookUpLeavingZone
	lookUpDefaultZone
	lookUpPort
	lookUp16Ports
	lookUp256Ports
	lookUp4096Ports
	lookUpProtocol
	lookUpAllPorts
	lookUpDefault
	lookups
)

// packet is a request between the container at containerAddr and a peer.
type packet struct {
	peer  netip.Addr // zero for the host
	into  bool
	proto datapath.Proto
	port  uint16
}

func (p packet) String() string {
	return fmt.Sprintf("a packet with peer %v, into: %t, protocol %d, port %d", p.peer, p.into, p.proto, p.port)
}

var (
	containerAddr    = netip.MustParsePrefix("172.18.0.2/32")
	unadvertisedAddr = netip.MustParseAddr("172.18.9.9") // in the network's subnet, but no container's
)

// sets holds the elements that are in the kernel at one moment.
type sets struct {
	elements map[datapath.Element]bool
	classes  []datapath.Element                    // the elements that give peers their class
	rules    map[datapath.Class][]datapath.Element // the other elements of the container at containerAddr
}

func setsOf(elements map[datapath.Element]bool) sets {
	s := sets{elements: elements, rules: map[datapath.Class][]datapath.Element{}}
	for e := range elements {
		switch {
		case e.Set == datapath.SetMember || datapath.BridgeZones.Has(e.Set):
			s.classes = append(s.classes, e)
		case e.Net == containerAddr:
			s.rules[e.Class] = append(s.rules[e.Class], e)
		}
	}
	return s
}

// classIn returns the class that one of the sets has for an address, or 0.
func (s sets) classIn(set datapath.Set, peer netip.Addr) datapath.Class {
	for _, e := range s.classes {
		if e.Set == set && e.Net.Contains(peer) {
			return e.Class
		}
	}
	return 0
}

// passes evaluates a packet as the kernel's rules do. Each lookup sees the sets of its own moment.
func passes(p packet, seen [lookups]sets) bool {
	class := datapath.ClassHost
	if p.peer.IsValid() {
		class = cmp.Or(
			seen[lookUpMember].classIn(datapath.SetMember, p.peer),
			seen[lookUpZone].classIn(datapath.SetOutside, p.peer),
			seen[lookUpLeavingZone].classIn(datapath.SetOutsideLeaving, p.peer),
			seen[lookUpDefaultZone].classIn(defaultSetOf(p.peer), p.peer),
		)
	}
	if p.peer == unadvertisedAddr && !p.into && !passesInClass(p, datapath.ClassUnadvertised, seen) {
		return false
	}
	return class == 0 || passesInClass(p, class, seen)
}

func passesInClass(p packet, class datapath.Class, seen [lookups]sets) bool {
	rules, shut := datapath.SetOutOf, datapath.Element{Set: datapath.SetShutOut, Net: containerAddr, Class: class}
	if p.into {
		rules, shut = datapath.SetInto, datapath.Element{Set: datapath.SetShutIn, Net: containerAddr}
	}
	for lookup := lookUpPort; lookup <= lookUpAllPorts; lookup++ {
		for _, e := range seen[lookup].rules[class] {
			covers := e.Proto == 0 || e.Proto == p.proto && e.Port <= p.port && p.port <= e.Port+e.More
			if e.Set == rules && lookupOf(e) == lookup && covers {
				return !e.Deny
			}
		}
	}
	return !seen[lookUpDefault].elements[shut]
}

func lookupOf(e datapath.Element) int {
	if e.Proto == 0 {
		return lookUpAllPorts
	}
	return lookUpPort + slices.Index(datapath.PortBlocks, e.More)
}

// atRest returns what a packet sees while nothing changes.
func (s sets) atRest() (seen [lookups]sets) {
	for lookup := range seen {
		seen[lookup] = s
	}
	return seen
}

// views returns what a packet can see during one transaction: the commit may come before any lookup, and the
// interval sets may change earlier or later than the others.
func views(before, after sets) (list [][lookups]sets) {
	for commit := range lookups + 1 {
		var seen [lookups]sets
		for lookup := range seen {
			seen[lookup] = before
			if lookup >= commit {
				seen[lookup] = after
			}
		}
		early, late := seen, seen
		early[lookUpZone], early[lookUpLeavingZone] = after, after
		late[lookUpZone], late[lookUpLeavingZone] = before, before
		list = append(list, seen, early, late)
	}
	return list
}

// zoneGap returns what a packet sees before Linux 6.17, while a step replaces zones: neither the old nor the new ones.
func zoneGap(step datapath.Step, after sets) [lookups]sets {
	elements := maps.Clone(after.elements)
	for _, e := range step.Add {
		if e.Set == datapath.SetOutside {
			delete(elements, e)
		}
	}
	return setsOf(elements).atRest()
}

// apply commits a step, and fails where the kernel would refuse it.
func (s sets) apply(t *testing.T, step datapath.Step) sets {
	t.Helper()
	elements := maps.Clone(s.elements)
	for _, e := range step.Remove {
		if !elements[e] {
			t.Fatalf("a step removes what is not there: %v", e)
		}
		delete(elements, e)
	}
	for _, e := range step.Add {
		elements[e] = true
	}
	next := setsOf(elements)
	for _, rules := range next.rules {
		for i, a := range rules {
			for _, b := range rules[:i] {
				sameSet := a.Set == b.Set && lookupOf(a) == lookupOf(b) && a.Proto == b.Proto
				if sameSet && a.Port <= b.Port+b.More && b.Port <= a.Port+a.More {
					t.Fatalf("these elements overlap:\n%v\n%v", a, b)
				}
			}
		}
	}
	return next
}

// containersOfChange has the container at containerAddr, and peers with all combinations of groups.
func containersOfChange() (list []Container) {
	for i, groups := range [][]string{{"a"}, nil, {"a"}, {"b"}, {"c"}, {"a", "b"}} {
		address := netip.MustParsePrefix(fmt.Sprintf("172.18.0.%d/16", i+2))
		list = append(list, Container{Port: fmt.Sprint("port", i), Addrs: []netip.Prefix{address}, Groups: groups})
	}
	return list
}

func packetsOfChange() (list []packet) {
	peers := []netip.Addr{{}, unadvertisedAddr}
	for _, c := range containersOfChange()[1:] {
		peers = append(peers, c.Addrs[0].Addr())
	}
	for _, a := range []string{"10.1.0.1", "10.2.0.1", "192.168.1.7", "8.8.8.8", "9.9.9.9"} {
		peers = append(peers, netip.MustParseAddr(a))
	}
	for _, peer := range peers {
		for _, into := range []bool{true, false} {
			list = append(list, packet{peer, into, datapath.UDP, 80}, packet{peer, into, ICMP, 0})
			for _, port := range []uint16{0, 22, 79, 80, 81, 91, 300} {
				list = append(list, packet{peer, into, datapath.TCP, port})
			}
		}
	}
	return list
}

// checkChange follows packets through all steps from one policy to another, also if the change is interrupted and then
// finished. It fails if a packet passes that both forbid, and returns those that are dropped although both allow them.
func checkChange(t *testing.T, from, to Policy) (lost []packet) {
	t.Helper()
	return checkRoutedChange(t, from, to, nil)
}

// checkRoutedChange is checkChange for a routed network in a cluster, unless there are no subnets.
func checkRoutedChange(t *testing.T, from, to Policy, subnets []netip.Prefix) (lost []packet) {
	t.Helper()
	here := containersOfChange()
	elementsOf := func(p Policy) ([]datapath.Element, sets) {
		table := NewRoutedTable(p, Place{Bridge: "br"}, subnets)
		list := table.With(here, map[netip.Addr]Party{}).Elements(here)
		elements := map[datapath.Element]bool{}
		for _, e := range list {
			elements[e] = true
		}
		return list, setsOf(elements)
	}
	_, oldSets := elementsOf(from)
	newList, newSets := elementsOf(to)

	// follow applies the steps that lead to the new policy, and returns the sets after each.
	var moments, gaps [][lookups]sets
	follow := func(current sets) (passed []sets) {
		have := slices.Collect(maps.Keys(current.elements))
		for _, step := range datapath.PolicySteps(have, newList) {
			next := current.apply(t, step)
			moments = append(moments, views(current, next)...)
			gaps = append(gaps, zoneGap(step, next))
			passed = append(passed, next)
			current = next
		}
		if !maps.Equal(current.elements, newSets.elements) {
			t.Fatalf("the steps do not end at the new policy\nfrom:\n%s\nto:\n%s", from, to)
		}
		return passed
	}
	for _, interrupted := range follow(oldSets) {
		follow(interrupted) // as repair does after a crash
	}

	for _, p := range packetsOfChange() {
		allowed := passes(p, oldSets.atRest())
		if allowed != passes(p, newSets.atRest()) {
			continue
		}
		differs := func(seen [lookups]sets) bool { return passes(p, seen) != allowed }
		switch {
		case allowed && slices.ContainsFunc(moments, differs):
			lost = append(lost, p)
		case !allowed && (slices.ContainsFunc(moments, differs) || slices.ContainsFunc(gaps, differs)):
			t.Fatalf("%v passes, although both policies forbid it\nfrom:\n%s\nto:\n%s", p, from, to)
		}
	}
	return lost
}

func TestPolicyChangePassesNothingThatBothPoliciesForbid(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range tiertest.Size(t, 50, 5) {
		checkChange(t, random(r), random(r))
	}
}

// One policy forbids the packet by the class of unadvertised addresses, and the other by the address's zone.
func TestPolicyChangePassesNothingForbiddenToUnadvertisedAddress(t *testing.T) {
	subnets := []netip.Prefix{netip.MustParsePrefix("172.18.0.0/16")}
	byClass := mustParse(t, "policy=closed")
	byZone := mustParse(t, "policy=closed\nallow a -> b tcp 80\ndeny a -> "+unadvertisedAddr.String())
	checkRoutedChange(t, byClass, byZone, subnets)
	checkRoutedChange(t, byZone, byClass, subnets)

	r := rand.New(rand.NewPCG(7, 8))
	for range tiertest.Size(t, 20, 2) {
		checkRoutedChange(t, random(r), random(r), subnets)
	}
}

func TestPolicyChangeKeepsAllowedPortOfUnadvertisedAddressOpen(t *testing.T) {
	subnets := []netip.Prefix{netip.MustParsePrefix("172.18.0.0/16")}
	const open = "deny a -> 8.8.8.8\n"
	const closed = open + "policy=closed\nallow a -> b tcp 80\n"
	request := packet{peer: unadvertisedAddr, proto: datapath.TCP, port: 80}
	for _, text := range []string{open, closed + "allow a -> b tcp 22"} {
		one, other := mustParse(t, closed), mustParse(t, text)
		lost := slices.Concat(checkRoutedChange(t, one, other, subnets), checkRoutedChange(t, other, one, subnets))
		if slices.Contains(lost, request) {
			t.Errorf("%v is dropped during a change to or from\n%s", request, text)
		}
	}
}

// On Linux 7.3, zones change before the other elements of the same transaction.
func TestPolicyChangePassesNothingForbiddenIfIntervalSetsChangeFirst(t *testing.T) {
	for _, c := range []struct{ name, from string }{
		{"a denied range within a rule", "policy=closed\nallow host -> a\ndeny host -> a tcp 80-90"},
		{"a denied subnet in an open network", "policy=open\ndeny 10.1.0.0/16 -> a"},
	} {
		t.Run(c.name, func(t *testing.T) { checkChange(t, mustParse(t, c.from), mustParse(t, "policy=closed")) })
	}
}

func TestChangeToOrFromLongListPassesNothingThatBothPoliciesForbid(t *testing.T) {
	long := "deny a -> 8.8.8.8"
	for i := range 20 {
		long += fmt.Sprintf(",%d.1.2.3", 11+8*i)
	}
	withDefault, listed := mustParse(t, long), mustParse(t, "deny a -> internet")
	checkChange(t, withDefault, listed)
	checkChange(t, listed, withDefault)

	withDefault = mustParse(t, long+"\ndeny a -> any tcp 80")
	checkChange(t, withDefault, listed)
	checkChange(t, listed, withDefault)
}

// On an existing bridge, each container's port has its own zones. Before Linux 6.17, a frame finds none of them during
// the commit that replaces them, so they must be in another set meanwhile.
func TestZonesOfBridgePortKeepTheirClassesWhileTheyAreReplaced(t *testing.T) {
	here := containersOfChange()[:1]
	elementsOf := func(text string) []datapath.Element {
		return NewTable(mustParse(t, text), Place{Bridge: "br", LAN: true}).With(here, nil).Elements(here)
	}
	before := elementsOf("deny a -> 192.168.1.0/24,fd00:9::/64")
	after := elementsOf("deny a -> 192.168.1.0/25,fd00:9::/65")
	elements := map[datapath.Element]bool{}
	for _, e := range before {
		elements[e] = true
	}
	keeps := func(s sets, zone datapath.Element) bool {
		zone.Set = datapath.SetFrameZoneLeaving
		return s.elements[zone]
	}

	current := setsOf(elements)
	replaced := 0
	for _, step := range datapath.PolicySteps(before, after) {
		next := current.apply(t, step)
		for _, e := range step.Remove {
			if e.Set != datapath.SetFrameZone {
				continue
			}
			replaced++
			if !keeps(current, e) || !keeps(next, e) {
				t.Errorf("this has no class while it is replaced: %v", e)
			}
		}
		current = next
	}
	if replaced == 0 {
		t.Error("the change replaces no zone")
	}
}

// Zones may change before the other elements of a transaction, so a port must close before it loses a denied zone.
func TestBridgePortClosesBeforeItsDeniedZoneIsRemoved(t *testing.T) {
	here := containersOfChange()[:1]
	elementsOf := func(text string) []datapath.Element {
		return NewTable(mustParse(t, text), Place{Bridge: "br", LAN: true}).With(here, nil).Elements(here)
	}
	steps := datapath.PolicySteps(elementsOf("deny 192.168.1.0/24 -> a"), elementsOf("policy=closed"))
	inSet := func(set datapath.Set) func(datapath.Element) bool {
		return func(e datapath.Element) bool { return e.Set == set }
	}
	closes := slices.IndexFunc(steps, func(s datapath.Step) bool {
		return slices.ContainsFunc(s.Add, inSet(datapath.SetFrameShutIn))
	})
	removesZone := slices.IndexFunc(steps, func(s datapath.Step) bool {
		return slices.ContainsFunc(s.Remove, inSet(datapath.SetFrameZone))
	})
	if closes < 0 || removesZone <= closes {
		t.Errorf("step %d closes the port, and step %d removes its zone", closes, removesZone)
	}
}

// While no peer changes its class, the steps lose no packet either.
func TestPolicyChangeForSamePeersDropsNothingThatBothPoliciesAllow(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	everyPeer, err := ParseRules("a,b,c -> " + strings.Join(randomZones, ",") + " udp 7")
	if err != nil {
		t.Fatal(err)
	}
	for range tiertest.Size(t, 30, 3) {
		from, to := random(r), random(r)
		from.Deny, to.Deny = slices.Concat(from.Deny, everyPeer), slices.Concat(to.Deny, everyPeer)
		if lost := checkChange(t, from, to); len(lost) > 0 {
			t.Fatalf("%v is dropped, although both policies allow it\nfrom:\n%s\nto:\n%s", lost[0], from, to)
		}
	}
}

func TestFirstRuleForGroupOrAddressDropsNothingThatStaysAllowed(t *testing.T) {
	const closed = "policy=closed\nallow * -> a tcp 80-90\nallow a -> internet\nallow lan -> a tcp 22\n"
	const open = "policy=open\ndeny * -> a tcp 22\n"
	for _, c := range []struct{ policy, rule string }{
		{closed, "allow b -> a udp 80"},
		{closed, "allow 10.1.0.0/16 -> a icmp"},
		{closed, "deny b -> a tcp 81"},
		{closed, "deny a -> 8.8.8.8"},
		{open, "deny b -> a tcp 81"},
		{open, "deny a -> 8.8.8.8"},
	} {
		without, with := mustParse(t, c.policy), mustParse(t, c.policy+c.rule)
		if lost := slices.Concat(checkChange(t, without, with), checkChange(t, with, without)); len(lost) > 0 {
			t.Errorf("%v is dropped while %q is added to or removed from\n%s", lost[0], c.rule, c.policy)
		}
	}
}

func mustParse(t *testing.T, text string) Policy {
	t.Helper()
	p, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return p
}
