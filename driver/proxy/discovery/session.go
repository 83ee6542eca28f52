package discovery

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weftnet/weft/internal/kernel/multicast"
	"github.com/weftnet/weft/internal/supervise"
)

// session is a network's relay while the LAN's interface and the bridge stay the same.
type session struct {
	*network
	fail  context.CancelCauseFunc
	tasks sync.WaitGroup
	taps  []*multicast.Tap
}

// side is one protocol on the LAN or on the bridge.
type side struct {
	*session
	onLAN bool
	link  multicast.Link
	group netip.AddrPort
	tap   *multicast.Tap
	other *side

	nextPort     atomic.Uint32
	mu           sync.Mutex
	pending      map[netip.Addr]int // the number of queries pending on this side, by their sender on the other side
	totalPending int                // the number of pending queries of all senders
}

// runSession relays until ctx ends or something fails, and returns the reason.
func (n *network) runSession(ctx context.Context) error {
	v, err := n.readView(ctx)
	if err != nil {
		return err
	}
	n.view.Store(v)
	ctx, fail := context.WithCancelCause(ctx)
	s := &session{network: n, fail: fail}
	defer s.tasks.Wait()
	defer fail(nil)
	if n.rec.Options.Discovery.MDNS {
		s.join(ctx, mdnsGroup, mdnsHops, (*side).relayMDNS)
	}
	if n.rec.Options.Discovery.SSDP {
		s.join(ctx, ssdpGroup, ssdpHops, (*side).relaySSDP)
	}
	if n.rec.Options.Discovery.WOL {
		s.relayWOL(ctx)
	}
	if ctx.Err() == nil {
		n.log.WithField("interface", v.link).Info("discovery: relaying " + n.rec.Options.Discovery.String())
	}
	for {
		if !supervise.Sleep(ctx, refreshInterval) {
			return context.Cause(ctx)
		}
		next, err := n.readView(ctx)
		if err != nil {
			return err
		}
		for _, t := range s.taps {
			if t.Stale() || next.link != v.link {
				return errMoved
			}
		}
		n.view.Store(next)
	}
}

// open returns a Tap that closes with the session. If that fails, it ends the session and returns nil.
func (s *session) open(ctx context.Context, l multicast.Link, to netip.Addr, ports ...uint16) *multicast.Tap {
	t, err := multicast.Open(ctx, l, to, ports...)
	if err != nil {
		s.fail(err)
		return nil
	}
	s.taps = append(s.taps, t)
	s.tasks.Go(func() {
		<-ctx.Done()
		_ = t.Close() // the tap buffers nothing, so a close error loses no data
	})
	return t
}

// read passes each datagram of a Tap to handle.
func (s *session) read(t *multicast.Tap, handle func(multicast.Datagram)) {
	s.tasks.Go(func() {
		for {
			d, err := t.Read()
			if err != nil {
				s.fail(err)
				return
			}
			handle(d)
		}
	})
}

// join passes a multicast group's datagrams to relay, with the side on which they arrive. The host's own programs count
// as LAN devices, so they receive what is sent to the LAN.
func (s *session) join(ctx context.Context, group netip.AddrPort, ttl int, relay func(*side, context.Context, multicast.Datagram)) {
	lan := &side{session: s, group: group, onLAN: true, link: multicast.Link{Name: s.view.Load().link, TTL: ttl, Loop: true}}
	bridge := &side{session: s, group: group, other: lan, link: multicast.Link{Name: s.bridge, TTL: ttl}}
	lan.other = bridge
	for _, x := range []*side{lan, bridge} {
		x.pending = map[netip.Addr]int{}
		x.tap = s.open(ctx, x.link, group.Addr(), group.Port())
		if x.tap == nil {
			return
		}
	}
	for _, x := range []*side{lan, bridge} {
		s.read(x.tap, func(d multicast.Datagram) {
			if s.admit(x.onLAN, d.From.Addr(), group.Port()) {
				relay(x, ctx, d)
			}
		})
	}
}

// admit reports whether a sender belongs on its side, is within the limits, and may send to a port on the other side.
func (n *network) admit(onLAN bool, from netip.Addr, port uint16) bool {
	v := n.view.Load()
	if onLAN {
		return v.onLAN(from) && n.inward.admit(from) && v.maySendToContainers(from, port)
	}
	return v.isContainer(from) && n.relay.outward.admit(from) && v.maySendToLAN(from, port)
}

// addr returns the host's address on this side.
func (x *side) addr() netip.Addr {
	if x.onLAN {
		return x.view.Load().lan[0].Addr()
	}
	return x.view.Load().gateway
}

// send sends a message from the protocol's port, unless it is empty.
func (x *side) send(to netip.AddrPort, message []byte) {
	if len(message) == 0 {
		return
	}
	if err := x.tap.Write(multicast.Datagram{From: netip.AddrPortFrom(x.addr(), x.group.Port()), To: to, Data: message}); err != nil {
		x.log.WithError(err).Debug("discovery: send")
	}
}

// Each query that expects unicast responses gets its own source port, which identifies the sender that the responses
// are for. The range is fixed, so that a firewall can open it, and lies above the kernel's ephemeral ports.
const (
	firstQueryPort = 61900
	queryPorts     = 100
	maxPending     = 25 // the limit on pending queries of one sender
)

// query sends a query to the group on behalf of a sender, and passes the unicast responses to handle until wait has
// passed. It reports whether the query was sent.
func (x *side) query(ctx context.Context, sender netip.Addr, question []byte, wait time.Duration, handle func(from netip.Addr, answer []byte)) bool {
	if len(question) == 0 || !x.countPending(sender, 1) {
		return false
	}
	c, err := x.dial(ctx)
	if err == nil {
		if _, err = c.WriteToUDPAddrPort(question, x.group); err != nil {
			_ = c.Close() // the write error is the one to report
		}
	}
	if err != nil {
		x.countPending(sender, -1)
		x.log.WithError(err).Debug("discovery: query")
		return false
	}
	x.tasks.Go(func() {
		defer x.countPending(sender, -1)
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		context.AfterFunc(ctx, func() { _ = c.Close() })
		for buf := make([]byte, maxMessage); ; {
			n, from, err := c.ReadFromUDPAddrPort(buf)
			if err != nil {
				return
			}
			if x.admit(x.onLAN, from.Addr(), x.group.Port()) {
				handle(from.Addr(), buf[:n])
			}
		}
	})
	return true
}

// dial returns a socket on the next free port. Ports rotate, so that a late response finds its port closed.
func (x *side) dial(ctx context.Context) (c *net.UDPConn, err error) {
	for range queryPorts {
		port := uint16(firstQueryPort + x.nextPort.Add(1)%queryPorts)
		if c, err = multicast.Dial(ctx, x.link, netip.AddrPortFrom(x.addr(), port)); err == nil {
			break
		}
	}
	return c, err
}

// countPending changes the number of a sender's pending queries. It reports false if that would exceed the sender's
// limit or the number of ports.
func (x *side) countPending(sender netip.Addr, by int) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.pending[sender]+by > maxPending || x.totalPending+by > queryPorts {
		return false
	}
	x.totalPending += by
	x.pending[sender] += by
	if x.pending[sender] == 0 {
		delete(x.pending, sender)
	}
	return true
}
