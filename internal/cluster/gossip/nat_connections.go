package gossip

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/yamux"

	"github.com/weftnet/weft/internal/cluster"
)

// A host behind a router that translates addresses (NAT) reaches others, but they do not reach it. So it opens a
// connection to each member that it reaches, and both keep it: a line. Everything between the two goes through the line,
// packets and streams. Two hosts behind different routers have no line to each other. A member to which both have one
// passes on what they send.

const (
	// mostLines bounds the lines that other hosts open to this one.
	mostLines = 256
	// mostOnLine bounds the streams that the other end of a line has open at a time. More are refused, but each holds up to
	// 256 kB until both ends have closed it. So a host opens none while there are twice as many, and ends a line with four
	// times as many: the other end does not close them.
	mostOnLine = 8
	// mostQueued bounds the packets that wait for a line. Those of third hosts use at most half of it.
	mostQueued = 128
	// lineBeat is between two signs of life. They also keep the router's entry for the connection. A line ends if one is
	// not answered within lineLimit.
	lineBeat  = 2 * time.Second
	lineLimit = 3 * time.Second
)

var errLineEnded = errors.New("the line has ended")

// lineSet has all lines of a member. Nothing else is called with mu held.
type lineSet struct {
	name string // of this member
	ring *memberlist.Keyring
	t    *transport   // nil until it listens
	open func(func()) // runs what opens a socket

	mu   sync.Mutex
	all  map[string]*line // by the name of the member at the other end
	far  map[string]bool  // members that are reached by the line to another one alone
	shut map[string]shut  // by the name of the member
}

// line is one end of a connection to another member.
type line struct {
	*yamux.Session
	called bool       // by this host, which is behind NAT; otherwise the other one is
	seen   netip.Addr // where the host behind NAT is seen by the other one
	here   netip.Addr // the address that this host has there, if called
	out    chan []byte
	free   chan struct{} // a token for each stream that the other end may open
	passed chan struct{} // a token for each stream of a third host to the other end
}

func newLines(name string, ring *memberlist.Keyring) *lineSet {
	return &lineSet{name: name, ring: ring, open: func(f func()) { f() }, all: map[string]*line{}, far: map[string]bool{}, shut: map[string]shut{}}
}

// to returns the line by which a member is reached, or nil if it is reached without one. through is the name of the
// member if the host at the other end has to pass on what is for it.
func (x *lineSet) to(name string) (l *line, through string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if l := x.all[name]; l != nil {
		return l, ""
	}
	if x.far[name] {
		return x.way(), name
	}
	return nil, ""
}

// toStream is to for streams, which a firewall may keep back although packets pass.
func (x *lineSet) toStream(name string) (l *line, through string) {
	if l, through = x.to(name); l != nil {
		return l, through
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if s := x.shut[name]; s.count >= shutAfter && time.Since(s.last) < lastCall {
		return x.way(), name
	}
	return nil, ""
}

// way returns a line to a member that may pass something on, or nil; mu is held.
func (x *lineSet) way() *line {
	var ways []*line
	for _, l := range x.all {
		if l.called {
			ways = append(ways, l)
		}
	}
	if len(ways) == 0 {
		return nil
	}
	return ways[rand.IntN(len(ways))] // a dead one costs only some packets
}

// elsewhere reports whether a member is not reached at its addresses.
func (x *lineSet) elsewhere(name string, addrs []netip.AddrPort) bool {
	l, through := x.to(name)
	return l != nil && (through != "" || !l.called && !l.from(addrs))
}

// from reports whether the host behind NAT, or behind a firewall alone, is seen at one of its own addresses.
func (l *line) from(addrs []netip.AddrPort) bool {
	return slices.ContainsFunc(addrs, func(a netip.AddrPort) bool { return a.Addr() == l.seen })
}

// seen returns where others see this host, or the zero Addr if it is not behind NAT.
func (x *lineSet) seen() (a netip.Addr) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, l := range x.all {
		if l.called && l.seen != l.here && (!a.IsValid() || l.seen.Less(a)) {
			a = l.seen
		}
	}
	return a
}

// part records whether a member is reached by the line to another one alone.
func (x *lineSet) part(name string, far bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.far) >= cluster.MostHosts {
		clear(x.far)
	}
	if delete(x.far, name); far {
		x.far[name] = true
	}
}

// shut is a member to which no stream can be opened, although it may run.
type shut struct {
	count int // attempts in a row
	last  time.Time
	told  bool // the member knows it
	both  bool // the member cannot open one to this host either
}

// shutAfter is after how many attempts that is certain.
const shutAfter = 2

// opened records the result of opening a stream to a member without a line.
func (x *lineSet) opened(name string, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.shut[name]
	switch {
	case err == nil:
		delete(x.shut, name)
	case name == "" || errors.Is(err, syscall.ECONNREFUSED) || len(x.shut) >= cluster.MostHosts: // it may be starting
	default:
		x.shut[name] = shut{count: s.count + 1, last: time.Now(), both: s.both}
	}
}

// closed records that neither this host nor a member can open a stream to the other.
func (x *lineSet) closed(name string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.shut) < cluster.MostHosts {
		x.shut[name] = shut{count: shutAfter, last: time.Now(), told: true, both: true}
	}
}

// apart reports whether there is such a member.
func (x *lineSet) apart() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range x.shut {
		if s.both {
			return true
		}
	}
	return false
}

// tells returns once whether a member has to know that no stream to it can be opened.
func (x *lineSet) tells(name string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.shut[name]
	if s.count < shutAfter || s.told {
		return false
	}
	s.told = true
	x.shut[name] = s
	return true
}

// errNoNAT says that no line is needed.
var errNoNAT = errors.New("no router between the two hosts translates addresses")

// call opens a line to a member, and serves it until it ends. It calls up when there is one. It returns errNoNAT if the
// other host sees this one at its own address, unless the line is needed all the same. The member may also have addresses
// on further underlays. If only one of these leads to it, a line is needed.
func (x *lineSet) call(ctx context.Context, to memberlist.Address, also []netip.AddrPort, needed bool, up func()) error {
	if x.t == nil {
		return errLineEnded
	}
	conn, err := x.dial(ctx, to.Addr)
	for _, a := range also {
		if err == nil {
			break
		}
		needed = true
		conn, err = x.dial(ctx, a.String())
	}
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	here := x.t.addr.Addr()
	if here.IsUnspecified() { // this host has several underlays
		from, _ := netip.ParseAddrPort(conn.LocalAddr().String())
		here = from.Addr().Unmap()
	}
	seen, err := x.greet(conn, to.Name, here, needed)
	if err != nil {
		return err
	}
	return x.serve(conn, to.Name, &line{called: true, seen: seen, here: here}, up)
}

func (x *lineSet) dial(ctx context.Context, addr string) (*stream, error) {
	ctx, cancel := context.WithTimeout(ctx, streamTime)
	defer cancel()
	return x.t.dial(ctx, addr)
}

// take serves a line that another host opens.
func (x *lineSet) take(conn *stream) {
	defer func() { _ = conn.Close() }()
	seen := sourceOf(conn)
	if name, err := x.greeted(conn, seen); err == nil {
		_ = x.serve(conn, name, &line{seen: seen}, func() {})
	}
}

// serve carries packets and streams until the line ends.
func (x *lineSet) serve(conn *stream, name string, l *line, up func()) error {
	if err := conn.keep(); err != nil {
		return err
	}
	c := yamux.DefaultConfig()
	c.AcceptBacklog, c.LogOutput = mostOnLine, io.Discard
	c.KeepAliveInterval, c.ConnectionWriteTimeout, c.StreamOpenTimeout, c.StreamCloseTimeout = lineBeat, lineLimit, lineLimit, lineLimit
	open := yamux.Server
	if l.called {
		open = yamux.Client
	}
	var err error
	if l.Session, err = open(conn, c); err != nil {
		return err
	}
	var g sync.WaitGroup
	defer g.Wait()
	defer func() { _ = l.Close() }()
	l.out, l.free = make(chan []byte, mostQueued), make(chan struct{}, mostOnLine)
	l.passed = make(chan struct{}, mostOnLine/2)
	if err := x.add(name, l); err != nil {
		return err
	}
	defer x.remove(name, l)
	var packets net.Conn // the first stream
	if l.called {
		packets, err = l.Open()
	} else {
		packets, err = l.Accept()
	}
	if err != nil {
		return err
	}
	g.Go(func() { l.send(packets) })
	g.Go(func() { x.receive(l, packets, conn.RemoteAddr()) })
	g.Go(up)
	for {
		s, err := l.Accept()
		if err != nil || l.NumStreams() > 4*mostOnLine {
			return errLineEnded
		}
		select {
		case l.free <- struct{}{}:
			g.Go(func() { x.incoming(l, s) })
		default:
			_ = s.Close()
		}
	}
}

// add enters a line. It replaces an earlier one to the same member, which that one has given up. But if both hosts call
// at the same time, both keep the line of the one whose name sorts first.
func (x *lineSet) add(name string, l *line) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	taken := 0
	for _, o := range x.all {
		if !o.called {
			taken++
		}
	}
	old := x.all[name]
	switch {
	case old == nil && !l.called && taken >= mostLines:
		return errors.New("there are too many lines")
	case old != nil && old.called != l.called && old.called == (x.name < name) && !old.IsClosed():
		return errors.New("there is a line already")
	}
	x.all[name] = l
	delete(x.far, name)
	delete(x.shut, name)
	if old != nil {
		go func() { _ = old.Close() }() // it waits for its streams
	}
	return nil
}

func (x *lineSet) remove(name string, l *line) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.all[name] == l {
		delete(x.all, name)
	}
}

// push sends a packet to the other end, or through it to a third member. Like any packet, it may be lost.
func (l *line) push(through string, packet []byte) {
	select {
	case l.out <- frame(through, packet):
	default:
	}
}

func (l *line) send(packets net.Conn) {
	for {
		select {
		case b := <-l.out:
			if _, err := packets.Write(b); err != nil {
				_ = l.Close()
				return
			}
		case <-l.CloseChan():
			return
		}
	}
}

// receive takes the packets of a line, for this host and for others.
func (x *lineSet) receive(l *line, packets io.Reader, from net.Addr) {
	defer func() { _ = l.Close() }()
	for {
		to, b, err := readFrame(packets)
		if err != nil {
			return
		}
		if to != "" {
			if o := x.beyond(l, to); o != nil && len(o.out) < mostQueued/2 {
				o.push("", b)
			}
			continue
		}
		select {
		case x.t.packets <- &memberlist.Packet{Buf: b, From: from, Timestamp: time.Now()}:
		case <-x.t.ctx.Done():
			return
		}
	}
}

// beyond returns the line to a member for which another one, at the end of l, has something. Only hosts that opened
// their lines to this one reach each other by it.
func (x *lineSet) beyond(l *line, name string) *line {
	x.mu.Lock()
	defer x.mu.Unlock()
	if o := x.all[name]; !l.called && o != nil && o != l && !o.called {
		return o
	}
	return nil
}

// dial opens a stream to the other end, or through it to a third member.
func (l *line) dial(through string) (net.Conn, error) {
	if l.NumStreams() >= 2*mostOnLine {
		return nil, errors.New("there are too many streams on the line")
	}
	s, err := l.Open()
	if err != nil {
		return nil, err
	}
	_ = s.SetDeadline(time.Now().Add(streamTime))
	if _, err := s.Write(frame(through, nil)); err != nil {
		_ = s.Close()
		return nil, err
	}
	return s, nil
}

// incoming handles a stream from the other end of a line.
func (x *lineSet) incoming(l *line, s net.Conn) {
	_ = s.SetDeadline(time.Now().Add(streamTime))
	to, _, err := readFrame(s)
	if err != nil {
		_ = s.Close()
		<-l.free
		return
	}
	if to == "" {
		if conn, err := x.t.track(s, func() { <-l.free }); err == nil {
			x.t.offer(conn)
		}
		return
	}
	defer func() { <-l.free }()
	defer func() { _ = s.Close() }()
	o := x.beyond(l, to)
	if o == nil {
		return
	}
	select {
	case o.passed <- struct{}{}:
		defer func() { <-o.passed }()
	default:
		return
	}
	if next, err := o.dial(""); err == nil {
		join(s, next)
	}
}

// join copies between two streams until both sides have ended, or their time is over.
func join(a, b net.Conn) {
	var g sync.WaitGroup
	g.Go(func() { _, _ = io.Copy(b, a); _ = b.Close() })
	_, _ = io.Copy(a, b)
	_ = a.Close()
	g.Wait()
}
