package kernel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/datapath"
)

// flows deletes stale conntrack entries of published ports. A UDP client that never stops sending keeps its entry
// alive forever. The entry continues to point to the container that had the port first, to the host itself, or to a
// container that has since joined the client's own LAN and replies directly. A TCP client keeps sending to a
// removed container until it times out, after about 15 minutes. Once its entry is deleted, the port's new owner
// resets the connection.
//
// Finding these entries takes a walk of the whole conntrack table. No call waits for that: a newly published port
// serves every client with a new flow. After each walk, flows pauses for nine times its duration (at most
// walkPause), to limit the load on a host that starts many containers. The next walk covers all ports that changed
// meanwhile.
type flows struct {
	log   logrus.FieldLogger
	track *conntrack // the conntrack socket; nil if the kernel has no connection tracking
	// addrs returns the host's own addresses, by link index.
	addrs func(context.Context) (map[int][]netip.Prefix, error)

	mu      sync.Mutex
	waiting stale
	closed  bool
	ending  chan struct{} // this channel is closed when the field closed becomes true
	walking bool
	logged  bool           // whether a failure was logged since the last successful walk
	walks   sync.WaitGroup // walks counts the goroutine that walks the conntrack table
}

// walkTimeout limits one walk of the kernel's table. walkPause is the longest pause after it.
const (
	walkTimeout = 10 * time.Second
	walkPause   = time.Second
)

// stale selects the flows to delete.
type stale struct {
	// published has ports that were just given a DNAT rule: flows that lead to the port's previous destination are
	// stale. withdrawn has ports that were just released: flows that lead to their destination are stale.
	published, withdrawn []datapath.Element
	// opened has ports that were just forwarded to remote containers: UDP flows that ended at this host are stale.
	// others has the addresses and ports of all such containers, whose connections stay.
	opened []datapath.Element
	others map[netip.AddrPort]bool
	// otherSubnets has new elements of SetOtherSubnets and SetSharedSubnets. In older flows, the container sees the
	// client's own address and replies directly, bypassing the host: these are stale. Flows stay when an element is
	// removed, because the container then sees an address of the host.
	otherSubnets []datapath.Element
}

func (s stale) empty() bool {
	return len(s.published)+len(s.withdrawn)+len(s.opened)+len(s.otherSubnets) == 0
}

func newFlows(log logrus.FieldLogger, addrs func(context.Context) (map[int][]netip.Prefix, error)) *flows {
	track, err := newConntrack()
	if err != nil {
		log.WithError(err).Warn("no connection tracking: clients of a port published again may reach its former container")
	}
	return &flows{log: log, track: track, addrs: addrs, ending: make(chan struct{})}
}

// close waits for the current walk of the conntrack table, and for one more if ports were changed meanwhile.
func (f *flows) close() {
	f.mu.Lock()
	if !f.closed {
		f.closed = true
		close(f.ending)
	}
	f.mu.Unlock()
	f.walks.Wait()
	if f.track != nil {
		f.track.close()
	}
}

// forget schedules the deletion of the flows that became stale when the elements in made were added and those in gone
// were removed. remote has the current elements of SetRemotePorts.
func (f *flows) forget(ctx context.Context, made, gone []datapath.Element, remote ...datapath.Element) {
	inSet := func(set datapath.Set, list []datapath.Element) []datapath.Element {
		return only(list, func(e datapath.Element) bool { return e.Set == set })
	}
	s := stale{
		published: slices.Concat(inSet(datapath.SetPublished, made), relayPorts(made), relayPorts(gone)),
		withdrawn: append(inSet(datapath.SetPublished, gone), inSet(datapath.SetRemotePorts, gone)...),
		opened:    inSet(datapath.SetRemotePorts, made), others: map[netip.AddrPort]bool{},
		otherSubnets: append(inSet(datapath.SetOtherSubnets, made), inSet(datapath.SetSharedSubnets, made)...),
	}
	for _, e := range remote {
		s.others[netip.AddrPortFrom(e.To, e.ToPort)] = true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.track == nil || f.closed || s.empty() {
		return
	}
	f.waiting.published = append(f.waiting.published, s.published...)
	f.waiting.withdrawn = append(f.waiting.withdrawn, s.withdrawn...)
	f.waiting.opened = append(f.waiting.opened, s.opened...)
	f.waiting.otherSubnets = append(f.waiting.otherSubnets, s.otherSubnets...)
	f.waiting.others = s.others
	if !f.walking {
		f.walking = true
		ctx = context.WithoutCancel(ctx)
		f.walks.Go(func() { f.run(ctx) })
	}
}

// run walks the conntrack table until there are no more flows to delete.
func (f *flows) run(ctx context.Context) {
	for {
		f.mu.Lock()
		s := f.waiting
		f.waiting = stale{}
		f.walking = !s.empty() // walk even during close: the next process would not know of these flows
		on := f.walking
		f.mu.Unlock()
		if !on {
			return
		}
		start := time.Now()
		err := f.walk(ctx, s)
		if err != nil && !f.logged {
			f.log.WithError(err).Warn("could not delete tracked connections: " +
				"clients of a port published again may reach its former container, " +
				"and some clients on a container's LAN may reach none of its ports")
		}
		f.logged = err != nil // logged needs no lock, because only one goroutine runs
		select {
		case <-f.ending:
		case <-time.After(min(9*time.Since(start), walkPause)):
		}
	}
}

// walk deletes the stale flows, one request per family and protocol.
func (f *flows) walk(ctx context.Context, s stale) error {
	if n, err := f.track.count(); err == nil && n == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, walkTimeout)
	defer cancel()
	local := make(map[netip.Addr]bool)
	if len(s.published)+len(s.opened) > 0 {
		// Match only flows sent to this host: the port number alone would also match connections of the host and the
		// containers to other hosts.
		addrs, err := f.addrs(ctx)
		if err != nil {
			return fmt.Errorf("delete conntrack entries: %w", err)
		}
		for _, ps := range addrs {
			for _, p := range ps {
				local[p.Addr()] = true
			}
		}
	}
	own := func(a netip.Addr) bool { return local[a] || a.IsLoopback() }
	var errs []error
	for _, v6 := range []bool{false, true} {
		otherSubnets := make(map[netip.Addr][]netip.Prefix) // the container's other subnets, by container address
		for _, e := range s.otherSubnets {
			if e.To.Is6() == v6 {
				otherSubnets[e.To] = append(otherSubnets[e.To], e.Net)
			}
		}
		bypassesHost := func(w flow) bool {
			hasClient := func(lan netip.Prefix) bool { return lan.Contains(w.client) }
			return w.to != w.from && w.client == w.back && slices.ContainsFunc(otherSubnets[w.from.Addr()], hasClient)
		}
		for _, p := range []datapath.Proto{datapath.TCP, datapath.UDP, datapath.SCTP} {
			mine := func(e datapath.Element) bool { return e.To.Is6() == v6 && e.Proto == p }
			published, withdrawn, opened := only(s.published, mine), only(s.withdrawn, mine), only(s.opened, mine)
			all := slices.Concat(published, withdrawn, opened)
			if len(all)+len(otherSubnets) == 0 {
				continue
			}
			port := onePort(all)
			if len(otherSubnets) > 0 { // flows to any port may be stale, so do not filter by port
				port = 0
			}
			is, was, forwarded := portsOf(published), portsOf(withdrawn), portsOf(opened)
			errs = append(errs, f.track.forget(v6, p, port, func(w flow) bool {
				if s.others[w.from] {
					return bypassesHost(w)
				}
				if p == datapath.UDP && w.from == w.to && own(w.to.Addr()) && len(forwarded.single[w.to.Port()]) > 0 {
					return true
				}
				// Keep connections that the port's listening socket accepted: the userland proxy serves them.
				return own(w.to.Addr()) && (p == datapath.UDP || !own(w.from.Addr())) && is.any(w.to.Port(), func(e datapath.Element, to netip.AddrPort) bool {
					return e.Net.Contains(w.to.Addr()) && w.from != to
				}) || was.any(w.to.Port(), func(_ datapath.Element, to netip.AddrPort) bool { return w.from == to }) || bypassesHost(w)
			}))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("delete conntrack entries: %w", err)
	}
	return nil
}

// relayPorts returns both ports of each relay pair in list, as if they had just been published with a new
// destination: a flow from either host occupies both ports.
func relayPorts(list []datapath.Element) (all []datapath.Element) {
	for _, e := range only(list, func(e datapath.Element) bool { return e.Set == datapath.SetRelay }) {
		e.Net, e.Proto, e.ToPort = netip.PrefixFrom(e.Net.Addr(), 0).Masked(), datapath.UDP, 0
		all = append(all, e)
		e.Port ^= 1
		all = append(all, e)
	}
	return all
}

func only[T any](list []T, want func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(e T) bool { return !want(e) })
}

// onePort returns the host port if all elements translate the same single port, and otherwise 0.
func onePort(list []datapath.Element) uint16 {
	if len(list) == 0 {
		return 0
	}
	port := list[0].Port
	if slices.ContainsFunc(list, func(e datapath.Element) bool { return e.Port != port || e.More > 0 }) {
		return 0
	}
	return port
}

// translated indexes the DNAT elements of one protocol by host port.
type translated struct {
	single map[uint16][]datapath.Element // elements by port number; a port may lead to several containers, on different host addresses
	ranges []datapath.Element
}

// portsOf indexes translated ports.
func portsOf(list []datapath.Element) translated {
	u := translated{single: make(map[uint16][]datapath.Element)}
	for _, e := range list {
		if e.More > 0 {
			u.ranges = append(u.ranges, e)
		} else {
			u.single[e.Port] = append(u.single[e.Port], e)
		}
	}
	return u
}

// any reports whether f accepts one of the elements that translate the port, with its destination.
func (u translated) any(port uint16, f func(e datapath.Element, to netip.AddrPort) bool) bool {
	return slices.ContainsFunc(u.single[port], func(e datapath.Element) bool { return f(e, netip.AddrPortFrom(e.To, e.ToPort)) }) ||
		slices.ContainsFunc(u.ranges, func(e datapath.Element) bool {
			return e.Port <= port && port <= e.Port+e.More && f(e, netip.AddrPortFrom(e.To, port))
		})
}
