package driver

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/lanlink"
)

// fakeKernel simulates the kernel's network objects in maps.
type fakeKernel struct {
	faults *faults

	mu        sync.Mutex
	bridges   map[string]datapath.Bridge
	vxlans    map[string]datapath.VXLAN
	forwards  map[datapath.Forward]datapath.Forward
	neighbors map[datapath.Neighbor]datapath.Neighbor
	fastPaths map[datapath.FastPath]datapath.FastPath
	served    map[string]datapath.ServicePort
	services  map[datapath.ServiceEntry]datapath.ServiceEntry
	veths     map[string]datapath.Veth
	home      map[string]bool // home has the veths whose peer is in the host's namespace.
	parents   map[string]datapath.Parent
	children  map[string]datapath.Child // children has the sub-interfaces on the host.
	inside    map[string]datapath.Child // inside has the sub-interfaces in containers.
	searchErr error                     // searchErr is the error that AllSubInterfaces returns.
	onSearch  func()                    // onSearch is called by every AllSubInterfaces.
	routes    map[datapath.Route]datapath.Route
	elements  map[datapath.Element]datapath.Element
	sockets   map[datapath.Socket]datapath.Socket // A socket with a zero To is only a port reservation.
	attempts  map[datapath.Attempt]datapath.AttemptCount
	forward4  bool
	forward6  bool
	guard4    bool // guard4 and guard6 say which IP families needed the forwarding guard at the last LiftGuard.
	guard6    bool
	hook      bool

	foreign    map[string]bool          // foreign has the links that weft did not create.
	taken      map[netip.AddrPort]bool  // taken has the ports of other programs.
	lent       map[datapath.Socket]bool // lent has the sockets that Lend has closed, so that other programs can bind their ports.
	broken     error                    // broken is the error that Owned returns.
	read       func()                   // The callback read runs after Owned has read the objects.
	wait       func()                   // wait is called by every Remove of a veth.
	made       map[string]int           // made counts how often each veth was created.
	seen       func(s datapath.State)   // seen is called by every Ensure.
	before     func(s datapath.State)   // The callback before runs at the start of every Remove.
	onExchange func()                   // onExchange is called before every Exchange.
	onAwait    func()                   // onAwait is called by every AwaitPackets.
}

func newFakeKernel(f *faults) *fakeKernel {
	return &fakeKernel{
		faults: f, bridges: map[string]datapath.Bridge{}, vxlans: map[string]datapath.VXLAN{},
		forwards: map[datapath.Forward]datapath.Forward{}, neighbors: map[datapath.Neighbor]datapath.Neighbor{},
		fastPaths: map[datapath.FastPath]datapath.FastPath{}, served: map[string]datapath.ServicePort{},
		services: map[datapath.ServiceEntry]datapath.ServiceEntry{}, veths: map[string]datapath.Veth{}, home: map[string]bool{},
		parents: map[string]datapath.Parent{}, children: map[string]datapath.Child{}, inside: map[string]datapath.Child{},
		routes: map[datapath.Route]datapath.Route{}, elements: map[datapath.Element]datapath.Element{}, sockets: map[datapath.Socket]datapath.Socket{},
		foreign: map[string]bool{}, taken: map[netip.AddrPort]bool{}, lent: map[datapath.Socket]bool{}, made: map[string]int{},
	}
}

// Ensure works step by step, like the real kernel package. If a step fails, Ensure undoes what it created, unless the
// simulated process died at that step.
func (k *fakeKernel) Ensure(ctx context.Context, s datapath.State) (lines []string, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if k.faults.fails("ensure") {
		return nil, errFault
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.seen != nil {
		k.seen(s)
	}
	var made datapath.State
	have := k.unsortedLocked()
	for _, p := range parts(s, have) {
		if !p.state.Minus(have).Empty() && k.faults.fails(p.what) {
			err = errFault
			break
		}
		more, e := k.ensure(p.state, &made)
		if e != nil {
			err = e
			break
		}
		if p.what != makeBridge { // A new bridge is reported once, by the step that sets its addresses.
			lines = append(lines, more...)
		}
	}
	if err == nil && k.faults.fails("ensured") {
		err = errFault
	}
	if err != nil {
		if !k.faults.died() {
			k.remove(made)
		}
		return nil, err
	}
	return lines, nil
}

func (k *fakeKernel) ensure(s datapath.State, made *datapath.State) (lines []string, err error) {
	say := func(x any) { lines = append(lines, fmt.Sprint(x)) }
	for _, b := range s.Bridges {
		have, ok := k.bridges[b.Name]
		switch {
		case b.Existing && !ok && !k.foreign[b.Name]:
			return nil, fmt.Errorf("bridge %s does not exist", b.Name)
		case b.Existing:
		case k.foreign[b.Name]:
			return nil, fmt.Errorf("bridge %s exists and is not weft's", b.Name)
		case !ok:
			k.bridges[b.Name] = b
			made.Bridges = append(made.Bridges, b)
			say(b)
		case !(datapath.State{Bridges: []datapath.Bridge{b}}).Minus(datapath.State{Bridges: []datapath.Bridge{have}}).Empty():
			k.bridges[b.Name] = b
			say(b)
		}
	}
	for _, v := range s.VXLANs {
		if have := k.vxlans[v.Name]; have != v {
			if have.Local != v.Local { // A VXLAN device with a new local address is recreated, and loses its entries.
				maps.DeleteFunc(k.forwards, func(_, f datapath.Forward) bool { return f.Link == v.Name })
			}
			if have.Name == "" {
				made.VXLANs = append(made.VXLANs, v)
			}
			k.vxlans[v.Name] = v
			say(v)
		}
	}
	more, err := k.ensureChildrenLocked(s, made)
	lines = append(lines, more...)
	if err != nil {
		return nil, err
	}
	for _, f := range s.Forwards {
		if k.vxlans[f.Link].Name == "" {
			return nil, fmt.Errorf("forward %s: %s does not exist", f, f.Link)
		}
		if k.forwards[f.Key()] != f {
			k.forwards[f.Key()] = f
			say(f)
		}
	}
	for _, n := range s.Neighbors {
		if k.neighbors[n.Key()] != n {
			k.neighbors[n.Key()] = n
			say(n)
		}
	}
	for _, p := range s.ServicePorts {
		if k.served[p.Key()] != p {
			k.served[p.Key()] = p
			made.ServicePorts = append(made.ServicePorts, p)
		}
	}
	for _, e := range s.ServiceEntries {
		if k.services[e.Key()] != e {
			k.services[e.Key()] = e
			made.ServiceEntries = append(made.ServiceEntries, e)
		}
	}
	for _, c := range s.FastPaths {
		if k.fastPaths[c.Key()] != c {
			k.fastPaths[c.Key()] = c
			say(c)
		}
	}
	for _, v := range s.Veths {
		if _, ours := k.bridges[v.Master]; !ours && !k.foreign[v.Master] {
			return nil, fmt.Errorf("create veth %s: bridge %s does not exist", v.Name, v.Master)
		}
		have, ok := k.veths[v.Name]
		if !ok {
			k.home[v.Name] = true
			k.made[v.Name]++
			made.Veths = append(made.Veths, v)
		}
		have.Peer, have.PeerMAC = v.Peer, v.PeerMAC
		if have != v {
			k.veths[v.Name] = v
			say(v)
		}
	}
	for _, x := range s.Sockets {
		have, ok := k.sockets[x.Key()]
		if ok && have.To.IsValid() && have.To != x.To {
			return nil, fmt.Errorf("%s is already published for %s", x.Host, have.To)
		}
		if !ok && k.isTakenLocked(x) {
			return nil, fmt.Errorf("port %s is in use by another program", x.Host)
		}
		if have != x {
			k.sockets[x.Key()] = x
			made.Sockets = append(made.Sockets, x)
			say(x)
		}
	}
	for _, e := range s.Elements {
		have, ok := k.elements[e.Key()]
		if ok && have != e {
			return nil, fmt.Errorf("element %s has another value: %s", e, have)
		}
		if !ok {
			k.elements[e.Key()] = e
			made.Elements = append(made.Elements, e)
			say(e)
		}
	}
	if s.Forward4 && !k.forward4 || s.Forward6 && !k.forward6 {
		say("forwarding on")
	}
	k.forward4, k.forward6 = k.forward4 || s.Forward4, k.forward6 || s.Forward6
	if s.Hook && !k.hook {
		k.hook = true
		say("hook put in")
	}
	return lines, nil
}

// ensureChildrenLocked is the part of ensure for parents, sub-interfaces and their routes.
// The caller holds k.mu.
func (k *fakeKernel) ensureChildrenLocked(s datapath.State, made *datapath.State) (lines []string, err error) {
	say := func(x any) { lines = append(lines, fmt.Sprint(x)) }
	for _, p := range s.Parents {
		_, ok := k.parents[p.Name]
		switch {
		case p.Existing && !ok && !k.foreign[p.Name]:
			return nil, fmt.Errorf("parent %s does not exist", p.Name)
		case p.Existing || ok:
		case p.Lower != "" && !k.presentLocked(p.Lower):
			return nil, fmt.Errorf("make %s: %s does not exist", p.Name, p.Lower)
		default:
			k.parents[p.Name] = p
			made.Parents = append(made.Parents, p)
			say(p)
		}
	}
	for _, c := range s.Children {
		if !k.presentLocked(c.Parent) {
			return nil, fmt.Errorf("make %s: parent %s does not exist", c.Name, c.Parent)
		}
		have, ok := k.children[c.Name]
		if !ok && !k.roomLocked(c) {
			return nil, fmt.Errorf("parent %s: a sub-interface of mode passthru must be alone on it, and there is another; stop its container first", c.Parent)
		}
		if ok && (!c.Stays || fmt.Sprint(have) == fmt.Sprint(c)) {
			continue
		}
		if !ok {
			made.Children = append(made.Children, c)
		}
		k.children[c.Name] = c
		say(c)
	}
	for _, r := range s.Routes {
		if _, ok := k.children[r.Link]; !ok {
			return nil, fmt.Errorf("route to %s: %s does not exist", r.To, r.Link)
		}
		if have, ok := k.routes[r.Key()]; ok && have.MAC == r.MAC {
			continue
		}
		k.routes[r.Key()] = r
		made.Routes = append(made.Routes, r)
		say(r)
	}
	return lines, nil
}

// roomLocked reports whether the kernel allows one more sub-interface on c's parent: one of mode passthru allows no
// others, in any namespace.
// The caller holds k.mu.
func (k *fakeKernel) roomLocked(c datapath.Child) bool {
	for _, m := range []map[string]datapath.Child{k.children, k.inside} {
		for _, o := range m {
			if o.Parent == c.Parent && (o.Mode == "passthru" || c.Mode == "passthru") {
				return false
			}
		}
	}
	return true
}

// presentLocked reports whether a link exists that can be a master or parent.
// The caller holds k.mu.
func (k *fakeKernel) presentLocked(name string) bool {
	_, ours := k.parents[name]
	return ours || k.foreign[name]
}

func (k *fakeKernel) Kept(ctx context.Context) ([]datapath.Element, error) {
	s, err := k.Owned(ctx)
	return s.Elements, err
}

func (k *fakeKernel) Renew(context.Context, datapath.State) error { return nil }

func (k *fakeKernel) AwaitPackets(context.Context) {
	if k.onAwait != nil {
		k.onAwait()
	}
}

func (k *fakeKernel) Exchange(ctx context.Context, add, remove []datapath.Element) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if k.faults.fails("exchange") {
		return errFault
	}
	if k.onExchange != nil {
		k.onExchange()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, e := range remove {
		if k.elements[e.Key()] == e {
			delete(k.elements, e.Key())
		}
	}
	for _, e := range add {
		k.elements[e.Key()] = e
	}
	return nil
}

func (k *fakeKernel) Remove(ctx context.Context, s datapath.State) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if k.faults.fails("remove") {
		return errFault
	}
	if k.before != nil {
		k.before(s)
	}
	if k.wait != nil && len(s.Veths) > 0 {
		k.wait()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, b := range s.Bridges {
		if b.Existing {
			return fmt.Errorf("bridge %s is not ours to remove", b.Name)
		}
	}
	return k.dismantle(s)
}

// dismantle removes objects and continues after an error, like the real kernel package. But firewall elements that
// protect a link stay as long as the link does.
func (k *fakeKernel) dismantle(s datapath.State) (err error) {
	have := k.unsortedLocked()
	index := have.Index()
	linked := false
	for _, p := range removals(s) {
		exists := index.Meets(&p.state) || p.state.Hook && have.Hook
		switch {
		case linked && p.what == dropRules:
		case exists && k.faults.fails(p.what):
			err = errFault
			linked = linked || p.state.Links() > 0
		default:
			k.remove(p.state)
		}
		if k.faults.died() {
			return errFault
		}
	}
	if k.faults.fails("removed") {
		return errFault
	}
	return err
}

func (k *fakeKernel) remove(s datapath.State) {
	for _, x := range s.Sockets {
		if have := k.sockets[x.Key()]; !have.To.IsValid() || have.To == x.To {
			delete(k.sockets, x.Key())
		}
	}
	for _, e := range s.Elements {
		if k.elements[e.Key()] == e {
			delete(k.elements, e.Key())
		}
	}
	for _, v := range s.Veths {
		k.unlink(v.Name)
	}
	for _, r := range s.Routes {
		delete(k.routes, r.Key())
	}
	for _, c := range s.Children {
		k.dropChild(c.Name)
	}
	for _, p := range s.Parents {
		delete(k.parents, p.Name)
	}
	for _, f := range s.Forwards {
		if k.forwards[f.Key()] == f {
			delete(k.forwards, f.Key())
		}
	}
	for _, n := range s.Neighbors {
		delete(k.neighbors, n.Key())
	}
	for _, p := range s.ServicePorts {
		delete(k.served, p.Key())
	}
	for _, e := range s.ServiceEntries {
		delete(k.services, e.Key())
	}
	for _, c := range s.FastPaths {
		delete(k.fastPaths, c.Key())
	}
	for _, v := range s.VXLANs {
		delete(k.vxlans, v.Name)
		maps.DeleteFunc(k.forwards, func(_, f datapath.Forward) bool { return f.Link == v.Name })
	}
	for _, b := range s.Bridges {
		delete(k.bridges, b.Name)
		maps.DeleteFunc(k.neighbors, func(_, n datapath.Neighbor) bool { return n.Link == b.Name })
	}
	if s.Hook {
		k.hook = false
	}
}

// dropChild deletes a sub-interface on the host, and the routes through it.
func (k *fakeKernel) dropChild(name string) {
	delete(k.children, name)
	maps.DeleteFunc(k.routes, func(r, _ datapath.Route) bool { return r.Link == name })
}

func (k *fakeKernel) unlink(name string) {
	delete(k.veths, name)
	delete(k.home, name)
}

func (*fakeKernel) FollowPolicyRouting(context.Context) {}

func (*fakeKernel) FollowForeignPorts(context.Context) error { return nil }

func (k *fakeKernel) Owned(ctx context.Context) (datapath.State, error) {
	if err := ctx.Err(); err != nil {
		return datapath.State{}, err
	}
	k.mu.Lock()
	s, err := k.ownedLocked(), k.broken
	k.mu.Unlock()
	if err != nil {
		return datapath.State{}, err
	}
	if k.read != nil {
		k.read()
	}
	return s, nil
}

// unsortedLocked returns all objects, in the order of the maps.
// The caller holds k.mu.
func (k *fakeKernel) unsortedLocked() datapath.State {
	s := datapath.State{Forward4: k.forward4, Forward6: k.forward6, Hook: k.hook}
	s.Elements = slices.Grow(s.Elements, len(k.elements))
	for _, b := range k.bridges {
		s.Bridges = append(s.Bridges, b)
	}
	for _, v := range k.vxlans {
		s.VXLANs = append(s.VXLANs, v)
	}
	for _, f := range k.forwards {
		s.Forwards = append(s.Forwards, f)
	}
	for _, n := range k.neighbors {
		s.Neighbors = append(s.Neighbors, n)
	}
	for _, p := range k.served {
		s.ServicePorts = append(s.ServicePorts, p)
	}
	for _, e := range k.services {
		s.ServiceEntries = append(s.ServiceEntries, e)
	}
	for _, c := range k.fastPaths {
		s.FastPaths = append(s.FastPaths, c)
	}
	for _, v := range k.veths {
		if !k.home[v.Name] {
			v.Peer = ""
		}
		v.PeerMAC = datapath.MAC{} // The peer's MAC address is not visible from the host.
		s.Veths = append(s.Veths, v)
	}
	for _, p := range k.parents {
		s.Parents = append(s.Parents, p)
	}
	for _, c := range k.children {
		s.Children = append(s.Children, c)
	}
	for _, r := range k.routes {
		s.Routes = append(s.Routes, datapath.Route{Link: r.Link, To: r.To, MAC: r.MAC})
	}
	for _, e := range k.elements {
		s.Elements = append(s.Elements, e)
	}
	for _, x := range k.sockets {
		if x.To.IsValid() {
			s.Sockets = append(s.Sockets, x)
		}
	}
	return s
}

// ownedLocked returns all objects, sorted except for the elements.
// The caller holds k.mu.
func (k *fakeKernel) ownedLocked() datapath.State {
	s := k.unsortedLocked()
	sortByText(s.Bridges)
	sortByText(s.VXLANs)
	sortByText(s.Forwards)
	sortByText(s.Neighbors)
	sortByText(s.ServicePorts)
	sortByText(s.ServiceEntries)
	sortByText(s.FastPaths)
	sortByText(s.Parents)
	sortByText(s.Children)
	sortByText(s.Routes)
	sortByText(s.Veths)
	sortByText(s.Sockets)
	return s
}

// sortByText sorts objects by their text, and formats each only once.
func sortByText[T fmt.Stringer](list []T) {
	if len(list) < 2 {
		return
	}
	type entry struct {
		text   string
		object *T
	}
	objects := slices.Clone(list)
	entries := make([]entry, len(objects))
	for i := range objects {
		entries[i] = entry{objects[i].String(), &objects[i]}
	}
	slices.SortFunc(entries, func(a, b entry) int { return strings.Compare(a.text, b.text) })
	for i, e := range entries {
		list[i] = *e.object
	}
}

// LiftGuard records the families that need the forwarding guard. The kernel package tests the guard itself.
func (k *fakeKernel) LiftGuard(_ context.Context, needed func() (v4, v6 bool)) error {
	v4, v6 := needed()
	if k.faults.died() {
		return errFault
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.guard4, k.guard6 = v4, v6
	return nil
}

func (k *fakeKernel) Refused(context.Context) (map[string]map[string]uint64, error) { return nil, nil }

func (k *fakeKernel) Attempts(context.Context) (map[datapath.Attempt]datapath.AttemptCount, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.attempts), nil
}

func (*fakeKernel) SetHostAccess(context.Context, datapath.HostAccess) error { return nil }
func (*fakeKernel) PruneHostAccess(context.Context) error                    { return nil }
func (*fakeKernel) LANInterfaces(context.Context) ([]string, error)          { return nil, nil }
func (*fakeKernel) Rootless() bool                                           { return false }
func (*fakeKernel) WritesPackets() bool                                      { return true }
func (*fakeKernel) LinkIndex(string) (int, error)                            { return 0, nil }
func (*fakeKernel) HasLinkIndex(int) (bool, error)                           { return true, nil }

func (k *fakeKernel) Guarded() (v4, v6 bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.guard4, k.guard6
}

func (k *fakeKernel) Reserve(ctx context.Context, r datapath.PortRequest) (uint16, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	if k.faults.fails("reserve port") {
		return 0, errFault
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	first, last := r.First, r.Last
	if first == 0 {
		first, last = 32768, 60999
	}
	for port := int(first); port <= int(last); port++ {
		free := !slices.ContainsFunc(r.Hosts, func(a netip.Addr) bool {
			at := netip.AddrPortFrom(a, uint16(port))
			x := datapath.Socket{Proto: r.Proto, Host: at, More: r.More}
			for have := range k.sockets {
				if have.Proto == r.Proto && have.Host.Addr() == a && have.Host.Port() <= at.Port()+r.More && at.Port() <= have.Host.Port()+have.More {
					return true
				}
			}
			return k.isTakenLocked(x)
		})
		if !free {
			continue
		}
		if r.DryRun {
			return uint16(port), nil
		}
		for _, a := range r.Hosts {
			x := datapath.Socket{Proto: r.Proto, Host: netip.AddrPortFrom(a, uint16(port)), More: r.More}
			k.sockets[x] = x
		}
		return uint16(port), nil
	}
	return 0, fmt.Errorf("port %d/%s is %w", r.First, r.Proto, k.portInUseErrorLocked(r))
}

// isTakenLocked reports whether another program has a port of x.
// The caller holds k.mu.
func (k *fakeKernel) isTakenLocked(x datapath.Socket) bool {
	for i := range uint32(x.More) + 1 {
		if k.taken[netip.AddrPortFrom(x.Host.Addr(), x.Host.Port()+uint16(i))] {
			return true
		}
	}
	return false
}

// die ends weft's process: its open sockets are closed.
func (k *fakeKernel) die() {
	k.mu.Lock()
	defer k.mu.Unlock()
	clear(k.sockets)
}

// reboot simulates a reboot of the host: it removes all of weft's objects.
func (k *fakeKernel) reboot() {
	k.die()
	k.mu.Lock()
	defer k.mu.Unlock()
	clear(k.bridges)
	clear(k.vxlans)
	clear(k.forwards)
	clear(k.neighbors)
	clear(k.fastPaths)
	clear(k.served)
	clear(k.services)
	clear(k.veths)
	clear(k.home)
	clear(k.parents)
	clear(k.children)
	clear(k.inside)
	clear(k.routes)
	clear(k.elements)
	k.forward4, k.forward6, k.hook = false, false, false
}

// moveIn moves the container's end of a veth pair into the container, like the engine after Join.
func (k *fakeKernel) moveIn(host string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.home[host] = false
}

// carry moves the sub-interfaces into their containers, like the engine after Join.
func (k *fakeKernel) carry(t *testing.T) {
	t.Helper()
	k.mu.Lock()
	defer k.mu.Unlock()
	c, ok := k.children[child1]
	if !ok {
		t.Errorf("there is no %s to move", child1)
	}
	delete(k.children, child1)
	k.inside[child1] = c
}

// carryBack moves the sub-interfaces back to the host, like the engine after Leave. A dead container has none left.
func (k *fakeKernel) carryBack() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if c, ok := k.inside[child1]; ok {
		delete(k.inside, child1)
		k.children[child1] = c
	}
}

// end stops the containers and deletes everything in their namespaces.
func (k *fakeKernel) end() {
	k.mu.Lock()
	defer k.mu.Unlock()
	clear(k.inside)
	for name := range k.veths {
		if !k.home[name] {
			k.unlink(name)
		}
	}
}

// fakeHost is the host's network as the driver sees it.
type fakeHost struct {
	kernel *fakeKernel
	mtu    int
	uplink string // uplink is the interface of the default route.

	mu      sync.Mutex
	links   map[string]datapath.LinkFacts
	holders map[netip.Addr]datapath.MAC // holders has the MAC addresses of the devices on the LAN.
	probes  []string                    // probes has the addresses that were probed.

	announced []string
	absent    map[string]bool         // absent has the links that are in another namespace.
	settled   []string                // settled has the links that WaitMACFree was called for.
	routers   map[string][]netip.Addr // routers has the routers of the default routes, by link.
	addressed map[string][]netip.Prefix
}

func (h *fakeHost) DefaultRoute(context.Context) (string, int, error) { return h.uplink, h.mtu, nil }

func (h *fakeHost) Link(_ context.Context, name string) (datapath.LinkFacts, bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if f, ok := h.links[name]; ok {
		return f, true, nil
	}
	h.kernel.mu.Lock()
	defer h.kernel.mu.Unlock()
	if _, ok := h.kernel.parents[name]; ok {
		return datapath.LinkFacts{Name: name, Kind: "vlan", Ours: true, Up: true, MTU: 1500}, true, nil
	}
	return datapath.LinkFacts{}, false, nil
}

func (h *fakeHost) Addressed(_ context.Context, in ...netip.Prefix) (map[string][]netip.Prefix, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := maps.Clone(h.addressed)
	for name, list := range out {
		out[name] = filter(list, func(p netip.Prefix) bool { return len(in) == 0 || slices.ContainsFunc(in, p.Overlaps) })
	}
	return out, nil
}

// LANInterface takes every link with an address, and the uplink, for a connected network card.
func (h *fakeHost) LANInterface(_ context.Context, subnets ...netip.Prefix) (string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	cards := lanlink.Host{Defaults: []string{h.uplink}}
	for name, list := range h.addressed {
		cards.Links = append(cards.Links, lanlink.Link{Name: name, Ethernet: true, Carrier: true, Addrs: list})
	}
	if _, listed := h.addressed[h.uplink]; !listed && h.uplink != "" {
		cards.Links = append(cards.Links, lanlink.Link{Name: h.uplink, Ethernet: true, Carrier: true})
	}
	return cards.Choose(subnets...)
}

func (*fakeHost) FindIPv6Router(context.Context, string) (datapath.MAC, bool, error) {
	return datapath.MAC{}, false, nil
}

func (h *fakeHost) Routers(_ context.Context, link string) ([]netip.Addr, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.routers[link]), nil
}

func (h *fakeHost) Probe(_ context.Context, link string, a netip.Addr) (datapath.MAC, bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.probes = append(h.probes, link+" "+a.String())
	m, taken := h.holders[a]
	return m, taken, nil
}

func (h *fakeHost) Announce(link string, a netip.Addr, m datapath.MAC) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.announced = append(h.announced, strings.TrimSpace(fmt.Sprintf("%s %s %s", link, a, m)))
	return nil
}

func (h *fakeHost) Present(link string) (bool, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.absent[link], nil
}

func (h *fakeHost) WaitMACFree(_ context.Context, link string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.settled = append(h.settled, link)
	return nil
}

// card adds a network interface to the host.
func (h *fakeHost) card(f datapath.LinkFacts) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.links[f.Name] = f
	h.kernel.mu.Lock()
	defer h.kernel.mu.Unlock()
	h.kernel.foreign[f.Name] = true
}

// bridge adds a bridge that weft did not create.
func (h *fakeHost) bridge(name string, addrs ...string) {
	f := datapath.LinkFacts{Name: name, Kind: "bridge", Up: true, MTU: 1500}
	for _, a := range addrs {
		f.Addrs = append(f.Addrs, netip.MustParsePrefix(a))
	}
	h.card(f)
}

func newFakeHost(k *fakeKernel, mtu int) *fakeHost {
	return &fakeHost{kernel: k, mtu: mtu, links: map[string]datapath.LinkFacts{}, holders: map[netip.Addr]datapath.MAC{}, routers: map[string][]netip.Addr{}}
}

// cut deletes a link, as another program might.
func (k *fakeKernel) cut(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.unlink(name)
}

// text returns all objects as an operator would type them, and the reservations.
func (k *fakeKernel) text() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.ownedLocked()
	// The result equals s.String(), which is slower because it formats two elements for each comparison while sorting.
	elements := make([]string, len(s.Elements))
	for i, e := range s.Elements {
		elements[i] = e.String() + "\n"
	}
	slices.Sort(elements)
	last := datapath.State{Sockets: s.Sockets, Forward4: s.Forward4, Forward6: s.Forward6, Hook: s.Hook}
	s.Elements, s.Sockets, s.Forward4, s.Forward6, s.Hook = nil, nil, false, false, false
	t := s.String() + strings.Join(elements, "") + last.String()
	for _, x := range k.sockets {
		if !x.To.IsValid() {
			t += fmt.Sprintf("leaked reservation %s %s\n", x.Proto, x.Host)
		}
	}
	return t
}

// fakeClock is a fake clock.
type fakeClock struct {
	mu sync.Mutex
	at time.Time
}

func (c *fakeClock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at
}

func (c *fakeClock) pass(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = c.at.Add(d)
}
