package datapath

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// kind has the operations on one kind of object in a State, such as bridges. They modify only the argument named to.
// The other arguments are pointers too, because each copy of a State would be an allocation.
type kind interface {
	add(to, s *State)
	minus(to, s, o *State)
	index(s *State) any
	pick(to, s *State, index any, in bool)
	meets(s *State, index any) bool
	clip(to *State)
	text(b *strings.Builder, s *State)
	len(s *State) int
}

// kinds lists all kinds of objects in a State, in the order in which they are printed. A new kind needs an entry here,
// a type, and code in internal/kernel that creates it.
var kinds = []kind{
	kindOf[Bridge, string, string]{
		list:    func(s *State) *[]Bridge { return &s.Bridges },
		value:   Bridge.value,
		key:     func(b Bridge) string { return b.Name },
		foreign: func(b Bridge) bool { return b.Existing },
	},
	kindOf[VXLAN, VXLAN, string]{func(s *State) *[]VXLAN { return &s.VXLANs }, identity[VXLAN], func(v VXLAN) string { return v.Name }, nil},
	kindOf[Parent, Parent, string]{
		list:    func(s *State) *[]Parent { return &s.Parents },
		value:   identity[Parent],
		key:     func(p Parent) string { return p.Name },
		foreign: func(p Parent) bool { return p.Existing },
	},
	kindOf[Child, string, string]{func(s *State) *[]Child { return &s.Children }, Child.value, func(c Child) string { return c.Name }, nil},
	kindOf[Route, Route, Route]{func(s *State) *[]Route { return &s.Routes }, Route.Value, Route.Key, nil},
	kindOf[Rule, Rule, Rule]{func(s *State) *[]Rule { return &s.Rules }, identity[Rule], Rule.Key, nil},
	kindOf[TableRoute, TableRoute, TableRoute]{func(s *State) *[]TableRoute { return &s.TableRoutes }, identity[TableRoute], TableRoute.Key, nil},
	kindOf[Veth, Veth, string]{func(s *State) *[]Veth { return &s.Veths }, Veth.value, func(v Veth) string { return v.Name }, nil},
	kindOf[Forward, Forward, Forward]{func(s *State) *[]Forward { return &s.Forwards }, identity[Forward], Forward.Key, nil},
	kindOf[Neighbor, Neighbor, Neighbor]{func(s *State) *[]Neighbor { return &s.Neighbors }, identity[Neighbor], Neighbor.Key, nil},
	kindOf[FastPath, FastPath, FastPath]{func(s *State) *[]FastPath { return &s.FastPaths }, identity[FastPath], FastPath.Key, nil},
	kindOf[ServicePort, ServicePort, string]{func(s *State) *[]ServicePort { return &s.ServicePorts }, identity[ServicePort], ServicePort.Key, nil},
	kindOf[ServiceEntry, ServiceEntry, ServiceEntry]{
		list:  func(s *State) *[]ServiceEntry { return &s.ServiceEntries },
		value: identity[ServiceEntry],
		key:   ServiceEntry.Key,
	},
	kindOf[ReturnPath, ReturnPath, ReturnPath]{func(s *State) *[]ReturnPath { return &s.ReturnPaths }, identity[ReturnPath], ReturnPath.Key, nil},
	kindOf[Shaper, Shaper, Shaper]{func(s *State) *[]Shaper { return &s.Shapers }, identity[Shaper], Shaper.Key, nil},
	kindOf[Marker, Marker, string]{func(s *State) *[]Marker { return &s.Markers }, identity[Marker], Marker.Key, nil},
	kindOf[OVSPort, string, string]{func(s *State) *[]OVSPort { return &s.OVSPorts }, OVSPort.String, func(p OVSPort) string { return p.Name }, nil},
	kindOf[Element, Element, Element]{func(s *State) *[]Element { return &s.Elements }, identity[Element], Element.Key, nil},
	kindOf[Socket, Socket, Socket]{func(s *State) *[]Socket { return &s.Sockets }, identity[Socket], Socket.Key, nil},
}

// kindOf implements kind for objects of type T.
type kindOf[T fmt.Stringer, V, K comparable] struct {
	list    func(*State) *[]T
	value   func(T) V    // value returns the fields that are compared with the kernel's object
	key     func(T) K    // key returns the fields that identify an object in the kernel
	foreign func(T) bool // foreign, if set, reports whether another program created the object, so weft must not remove it
}

func identity[T any](x T) T { return x }

func (k kindOf[T, V, K]) add(to, s *State) {
	list := k.list(to)
	*list = append(*list, *k.list(s)...)
}

func (k kindOf[T, V, K]) minus(to, s, o *State) {
	if len(*k.list(s)) == 0 {
		return
	}
	other := *k.list(o)
	known := make(map[V]bool, len(other))
	for _, x := range other {
		known[k.value(x)] = true
	}
	list := k.list(to)
	for _, x := range *k.list(s) {
		if v := k.value(x); !known[v] {
			known[v] = true // an object that s has twice is returned only once
			*list = append(*list, x)
		}
	}
}

func (k kindOf[T, V, K]) index(s *State) any {
	list := *k.list(s)
	if len(list) == 0 {
		return map[K]bool(nil)
	}
	keys := make(map[K]bool, len(list))
	for _, x := range list {
		keys[k.key(x)] = true
	}
	return keys
}

func (k kindOf[T, V, K]) pick(to, s *State, index any, in bool) {
	keys, list := index.(map[K]bool), k.list(to)
	for _, x := range *k.list(s) {
		if keys[k.key(x)] == in && (k.foreign == nil || !k.foreign(x)) {
			*list = append(*list, x)
		}
	}
}

func (k kindOf[T, V, K]) meets(s *State, index any) bool {
	keys := index.(map[K]bool)
	return len(keys) > 0 && slices.ContainsFunc(*k.list(s), func(x T) bool { return keys[k.key(x)] })
}

func (k kindOf[T, V, K]) clip(to *State) {
	list := k.list(to)
	*list = slices.Clip(*list)
}

func (k kindOf[T, V, K]) text(b *strings.Builder, s *State) {
	for _, x := range *k.list(s) {
		b.WriteString(x.String() + "\n")
	}
}

func (k kindOf[T, V, K]) len(s *State) int { return len(*k.list(s)) }

// Add appends all objects of o.
func (s *State) Add(o State) {
	for _, k := range kinds {
		k.add(s, &o)
	}
	s.Forward4 = s.Forward4 || o.Forward4
	s.Forward6 = s.Forward6 || o.Forward6
	s.SourceMarks = s.SourceMarks || o.SourceMarks
	s.Hook = s.Hook || o.Hook
}

// Clip returns s in a form that several callers may extend: appending to a list copies it.
func (s State) Clip() State {
	for _, k := range kinds {
		k.clip(&s)
	}
	return s
}

// Minus returns the objects of s that o lacks or has with another value. It ignores fields that the
// kernel does not return (the container's end of a veth), and existing bridges, which Ensure does
// not change.
func (s State) Minus(o State) (out State) {
	if o.NoFastPaths {
		s.FastPaths = nil
	}
	if o.NoServices {
		s.ServicePorts, s.ServiceEntries = nil, nil
	}
	if o.NoReturns {
		s.ReturnPaths = nil
		s.Elements = slices.DeleteFunc(slices.Clone(s.Elements), func(e Element) bool { return e.Set == SetRemotePorts })
	}
	if o.NoOVS {
		s.OVSPorts = nil
	}
	if o.NoFrames {
		s.Elements = slices.DeleteFunc(slices.Clone(s.Elements), func(e Element) bool { return e.Set.Switched() })
	}
	s.Children, o.Children = inheritMTU(s.Children, o.Children), inheritMTU(o.Children, s.Children)
	for _, k := range kinds {
		k.minus(&out, &s, &o)
	}
	out.Forward4, out.Forward6, out.Hook = s.Forward4 && !o.Forward4, s.Forward6 && !o.Forward6, s.Hook && !o.Hook && !o.NoHook
	out.SourceMarks = s.SourceMarks && !o.SourceMarks
	return out
}

// Without returns the objects of s that can be removed without affecting o. It leaves out objects whose name or key is
// in o, whatever their value, objects that other programs created, and IP forwarding, which is never turned off.
func (s State) Without(o State) State { return o.Index().pick(s, false) }

// Empty reports whether the State has no objects and none of the flags Forward4, Forward6, SourceMarks and Hook.
func (s State) Empty() bool {
	return !s.Forward4 && !s.Forward6 && !s.SourceMarks && !s.Hook && !slices.ContainsFunc(kinds, func(k kind) bool { return k.len(&s) > 0 })
}

// String prints the State as an operator would type it: one object per line, elements sorted.
// Golden tests compare this form.
func (s State) String() string {
	s.Elements = slices.SortedFunc(slices.Values(s.Elements), func(a, b Element) int { return strings.Compare(a.String(), b.String()) })
	var b strings.Builder
	for _, k := range kinds {
		k.text(&b, &s)
	}
	if s.Forward4 {
		b.WriteString("sysctl net.ipv4.ip_forward=1\n")
	}
	if s.Forward6 {
		b.WriteString("sysctl net.ipv6.conf.all.forwarding=1\n")
	}
	if s.SourceMarks {
		b.WriteString("sysctl net.ipv4.conf.all.src_valid_mark=1\n")
	}
	if s.Hook {
		b.WriteString("iptables hook\n")
	}
	return b.String()
}

// Index finds the objects of a State by their keys in the kernel: a link's name, an element's key,
// a socket's host side.
type Index struct {
	keys  []any // one set of keys for each entry of kinds
	state State // state holds only the boolean flags of the indexed State
}

// Index returns an index of s.
func (s State) Index() Index {
	x := Index{state: State{Forward4: s.Forward4, Forward6: s.Forward6, SourceMarks: s.SourceMarks, Hook: s.Hook}}
	for _, k := range kinds {
		x.keys = append(x.keys, k.index(&s))
	}
	return x
}

// Within returns the objects of s that are in the index, except those that other programs created.
func (x Index) Within(s State) State {
	out := x.pick(s, true)
	out.Forward4, out.Forward6 = s.Forward4 && x.state.Forward4, s.Forward6 && x.state.Forward6
	out.SourceMarks = s.SourceMarks && x.state.SourceMarks
	return out
}

// Meets reports whether any object of s is in the index, even one that another program created.
func (x Index) Meets(s *State) bool {
	for n, k := range kinds {
		if k.meets(s, x.keys[n]) {
			return true
		}
	}
	return false
}

func (x Index) pick(s State, in bool) (out State) {
	for n, k := range kinds {
		k.pick(&out, &s, x.keys[n], in)
	}
	out.Hook = s.Hook && x.state.Hook == in
	return out
}

// Links returns the number of weft's links in s.
func (s State) Links() int {
	n := len(s.VXLANs) + len(s.Children) + len(s.Veths)
	for _, b := range s.Bridges {
		if !b.Existing {
			n++
		}
	}
	for _, p := range s.Parents {
		if !p.Existing {
			n++
		}
	}
	return n
}

func (b Bridge) value() string {
	if b.Existing {
		return b.Name + " existing"
	}
	return fmt.Sprintf("%s %s %d %t %t %t %v", b.Name, b.MAC, b.MTU, b.Down, b.Open, b.NoSnooping, SortedPrefixes(b.Addrs))
}

func (v Veth) value() Veth {
	v.Peer, v.PeerMAC, v.BigTCP = "", MAC{}, false
	return v
}

// value returns the compared fields. If the Child moves into a container, only its name is
// compared.
func (c Child) value() string {
	if !c.Stays {
		return c.Name
	}
	return fmt.Sprintf("%s %s %s %s %s %s %d %t %t %v", c.Name, c.Parent, c.Kind, c.Mode, c.Flag, c.MAC, c.MTU, c.Down, c.Open, SortedPrefixes(c.Addrs))
}

// Value returns the route without its source address, for comparisons: the host chooses that address, and the kernel
// deletes a route when its source address is deleted.
func (r Route) Value() Route {
	r.Src, r.From = netip.Addr{}, ""
	return r
}

// inheritMTU returns a copy of list in which a Child has MTU 0 ("the parent's") if it has its parent's MTU and the
// Child of the same name in other has MTU 0. Both then compare as equal.
func inheritMTU(list, other []Child) []Child {
	if len(list) == 0 {
		return nil
	}
	inherits := make(map[string]bool)
	for _, c := range other {
		inherits[c.Name] = inherits[c.Name] || c.MTU == 0
	}
	list = slices.Clone(list)
	for i, c := range list {
		if c.Full && inherits[c.Name] {
			list[i].MTU = 0
		}
	}
	return list
}

// Key returns the fields that identify the route in the kernel. A container's address has one route, in whichever table.
func (r Route) Key() Route { return Route{Link: r.Link, To: r.To} }

// Key returns the host side of the socket.
func (x Socket) Key() Socket {
	x.To = netip.AddrPort{}
	return x
}
