package ports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"math"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
)

// maxPortTries limits how many ephemeral ports are tried to find one that is free on every address of a request.
const maxPortTries = 32

// hostPort is one port of one address of the host.
type hostPort struct {
	proto datapath.Proto
	addr  netip.AddrPort
}

func (p hostPort) String() string {
	return fmt.Sprintf("port %d/%s on %s", p.addr.Port(), p.proto, p.addr.Addr())
}

// held is a port that weft holds.
type held struct {
	sock        io.Closer      // the bound socket, or nil if the kernel does not support the protocol's sockets
	to          netip.AddrPort // the container's address and port, or zero if the port is only reserved
	service     *service       // the port's running proxy, or nil if it has none
	otherFamily *held          // the same port in the other IP family, if one socket holds both; see dualLocked
	dual        bool           // whether the socket is still dual-stack although the other family is released
}

func (h *held) close() error {
	if h.service != nil {
		h.service.stopAccepting()
	}
	var err error
	if h.sock != nil {
		err = h.sock.Close()
	}
	if h.service != nil {
		h.service.end()
	}
	return err
}

// Sockets holds published ports, so that no other program can take them, and runs the proxies
// behind them.
type Sockets struct {
	log   logrus.FieldLogger
	proxy *proxy
	files *files

	mu     sync.Mutex
	held   map[hostPort]*held
	served map[datapath.Socket]bool // the sockets that Ensure has adopted
	lent   map[datapath.Socket]bool // adopted sockets that are closed for a while; see Lend
	warned map[datapath.Proto]bool  // the protocols for which it was logged that ports cannot be held
	closed closedPorts              // the ports that were closed lately; see rebind.go
}

// Config is the configuration of Sockets. Only Log is required.
type Config struct {
	Log logrus.FieldLogger
	// Admits reports whether a client of a proxy may connect to a container (ok), and whether the client is this
	// host (own), for which the firewall decides. If it is nil, all clients count as this host.
	Admits func(client netip.Addr, proto datapath.Proto, to netip.AddrPort) (own, ok bool)
	// Count is called once for each connection of a client other than this host, admitted or not. It may be nil.
	Count func(client netip.Addr, proto datapath.Proto, to netip.AddrPort)
	// AdmitsBroadcasts reports whether UDP broadcasts from the link with an index may reach published ports. If it is
	// nil, none may.
	AdmitsBroadcasts func(link int) bool
	// NeedsPortTag reports whether only packets with [datapath.PortTag] find the route to a container. It may be nil.
	NeedsPortTag func(container netip.Addr) bool
	// Dial connects a proxy to a container, as the Dialer does.
	Dial func(ctx context.Context, d *net.Dialer, network, addr string) (net.Conn, error)
	Idle time.Duration // lifetime of a UDP session without traffic
	// Connections limits the TCP connections of all proxies, and OfOnePort those of one port.
	// By default, the limits depend on the process's file descriptors.
	Connections, OfOnePort int
}

// NewSockets returns a Sockets that holds no ports.
func NewSockets(c Config) *Sockets {
	f := newFiles()
	if c.Connections > 0 {
		f.maxProxied, f.maxProxiedPerPort = c.Connections*tcpFiles, c.OfOnePort*tcpFiles
	}
	if c.Dial == nil {
		c.Dial = func(ctx context.Context, d *net.Dialer, network, addr string) (net.Conn, error) {
			return d.DialContext(ctx, network, addr)
		}
	}
	if c.Admits == nil {
		c.Admits = func(netip.Addr, datapath.Proto, netip.AddrPort) (own, ok bool) { return true, true }
	}
	if c.AdmitsBroadcasts == nil {
		c.AdmitsBroadcasts = func(int) bool { return false }
	}
	c.Idle = cmp.Or(c.Idle, udpIdle)
	return &Sockets{
		log:    c.Log,
		proxy:  newProxy(c, f),
		files:  f,
		held:   make(map[hostPort]*held),
		served: make(map[datapath.Socket]bool),
		lent:   make(map[datapath.Socket]bool),
		warned: make(map[datapath.Proto]bool),
	}
}

// Close releases all ports.
func (s *Sockets) Close() {
	s.mu.Lock()
	all := s.held
	s.held, s.served = make(map[hostPort]*held), make(map[datapath.Socket]bool)
	clear(s.lent)
	s.mu.Unlock()
	for _, h := range all {
		if h.otherFamily == nil || h.sock != nil {
			s.files.hold(-1)
		}
		_ = h.close()
	}
}

// Owned returns the sockets that Ensure has adopted.
func (s *Sockets) Owned() []datapath.Socket {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.AppendSeq(slices.Collect(maps.Keys(s.served)), maps.Keys(s.lent))
	slices.SortFunc(all, func(a, b datapath.Socket) int {
		return cmp.Or(cmp.Compare(a.Proto, b.Proto), a.Host.Compare(b.Host))
	})
	return all
}

// checked normalizes the host address of x, and returns an error if a port range overflows.
func checked(x datapath.Socket) (datapath.Socket, error) {
	x.Host = netip.AddrPortFrom(x.Host.Addr().Unmap(), x.Host.Port())
	if !x.To.IsValid() {
		return x, fmt.Errorf("%s: no destination", x)
	}
	if max(int(x.Host.Port()), int(x.To.Port()))+int(x.More) > math.MaxUint16 {
		return x, fmt.Errorf("%s %s: a range of %d ports exceeds port 65535", x.Proto, x.Host, int(x.More)+1)
	}
	return x, nil
}

// hostPorts returns the host ports of x, each with its destination.
func hostPorts(x datapath.Socket) iter.Seq2[hostPort, netip.AddrPort] {
	return func(yield func(hostPort, netip.AddrPort) bool) {
		for i := range uint32(x.More) + 1 {
			at := netip.AddrPortFrom(x.Host.Addr(), x.Host.Port()+uint16(i))
			if !yield(hostPort{x.Proto, at}, netip.AddrPortFrom(x.To.Addr(), x.To.Port()+uint16(i))) {
				return
			}
		}
	}
}

// Ensure holds and serves the sockets of a list.
func (s *Sockets) Ensure(ctx context.Context, list []datapath.Socket, d *datapath.Done) error {
	for _, x := range list {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("%s: %w", x, err)
		}
		made, err := s.ensure(ctx, x, pairedIn(x, list))
		if err != nil {
			return err
		}
		if made {
			d.Made.Sockets = append(d.Made.Sockets, x)
			d.Say("%s", x)
		}
	}
	return nil
}

// pairedIn reports whether x is a port range on all addresses of one family, and list has the same
// range for the other.
func pairedIn(x datapath.Socket, list []datapath.Socket) bool {
	return x.More > 0 && x.Host.Addr().IsUnspecified() && slices.ContainsFunc(list, func(o datapath.Socket) bool {
		sameRange := o.Proto == x.Proto && o.More == x.More && o.Host.Port() == x.Host.Port()
		return sameRange && o.Host.Addr().IsUnspecified() && o.Host.Addr().Is4() != x.Host.Addr().Is4()
	})
}

// ensure holds and serves x. made reports whether it was not held before.
//
// both means that the same range is to be held on all addresses of both families.
func (s *Sockets) ensure(ctx context.Context, x datapath.Socket, both bool) (made bool, err error) {
	if x, err = checked(x); err != nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.served[x] || s.lent[x] {
		return false, nil
	}
	err = s.serveAllLocked(ctx, x, both)
	return err == nil, err
}

// serveAllLocked serves all ports of x, or none.
func (s *Sockets) serveAllLocked(ctx context.Context, x datapath.Socket, both bool) (err error) {
	var done []hostPort
	whole := context.WithoutCancel(ctx)
	for p, to := range hostPorts(x) {
		if err = ctx.Err(); err == nil {
			err = s.serveLocked(whole, p, to, both)
		}
		if err != nil {
			return errors.Join(err, s.dropLocked(ctx, done...))
		}
		done = append(done, p)
	}
	s.served[x] = true
	return nil
}

// serveLocked serves one port, after reserving it if necessary.
func (s *Sockets) serveLocked(ctx context.Context, p hostPort, to netip.AddrPort, both bool) error {
	h := s.held[p]
	if h != nil && h.to.IsValid() {
		return errors.New(takenBy(p, h))
	}
	var err error
	if h == nil {
		if h, err = s.bindLocked(ctx, p, both); err != nil {
			return err
		}
	}
	h.to = to
	to4 := to
	if h.otherFamily != nil && h.otherFamily.to.IsValid() {
		to4 = h.otherFamily.to
	}
	if h.service, err = s.proxy.start(ctx, h.sock, to, to4); err != nil {
		return errors.Join(fmt.Errorf("%s: %w", p, err), s.dropLocked(ctx, p))
	}
	return nil
}

// Release releases the socket x. If its port is held for another destination, x counts as released already, and Release
// succeeds.
func (s *Sockets) Release(ctx context.Context, x datapath.Socket) error {
	x, err := checked(x)
	if err != nil {
		return nil //nolint:nilerr // an invalid socket cannot have been held
	}
	return s.release(ctx, x, false)
}

// release closes the sockets of x. With lend, x counts as lent afterwards, if it was served.
func (s *Sockets) release(ctx context.Context, x datapath.Socket, lend bool) (err error) {
	var gone []*held
	s.mu.Lock()
	was, wasLent := s.served[x], s.lent[x]
	if lend && (was || wasLent) {
		s.lent[x] = true
	} else {
		delete(s.lent, x)
	}
	delete(s.served, x)
	for p, to := range hostPorts(x) {
		h := s.held[p]
		closes := h != nil && (!h.to.IsValid() || was && h.to == to)
		if !lend && (closes || wasLent) { // Reclaim must not wait: it expects another program to have the port
			s.closed.note(p)
		}
		if !closes {
			continue
		}
		delete(s.held, p)
		s.files.hold(-1)
		if h.otherFamily != nil {
			err = errors.Join(err, s.releaseFamilyLocked(ctx, p, h))
			continue
		}
		gone = append(gone, h)
	}
	s.mu.Unlock()
	for _, h := range gone {
		err = errors.Join(err, h.close())
	}
	if err != nil {
		return fmt.Errorf("release %s: %w", x, err)
	}
	return nil
}

func (s *Sockets) dropLocked(ctx context.Context, ports ...hostPort) (err error) {
	for _, p := range ports {
		h := s.held[p]
		if h == nil {
			continue // the port was released together with its other IP family
		}
		delete(s.held, p)
		s.files.hold(-1)
		s.closed.note(p)
		if h.otherFamily != nil {
			err = errors.Join(err, s.releaseFamilyLocked(ctx, p, h))
			continue
		}
		err = errors.Join(err, h.close())
	}
	return err
}

// takenError says who has the port. It matches datapath.ErrPortTaken, and for another program datapath.ErrPortInUse.
type takenError struct {
	text    string
	foreign bool
}

func (e *takenError) Error() string { return e.text }

func (e *takenError) Is(target error) bool {
	return target == datapath.ErrPortTaken || e.foreign && target == datapath.ErrPortInUse
}

// conflictLocked returns an error if weft itself holds the port, or holds it on an overlapping
// address. The kernel only reports that it is in use, not by whom.
func (s *Sockets) conflictLocked(p hostPort) error {
	if h := s.held[p]; h != nil {
		return &takenError{text: takenBy(p, h)}
	}
	wild := netip.IPv6Unspecified()
	if p.addr.Addr().Is4() {
		wild = netip.IPv4Unspecified()
	}
	if w := (hostPort{p.proto, netip.AddrPortFrom(wild, p.addr.Port())}); s.held[w] != nil {
		return &takenError{text: takenBy(p, s.held[w])}
	}
	if p.addr.Addr() != wild {
		return nil
	}
	for q, h := range s.held {
		if q.proto == p.proto && q.addr.Port() == p.addr.Port() && q.addr.Addr().Is4() == p.addr.Addr().Is4() {
			return &takenError{text: takenBy(p, h)}
		}
	}
	return nil
}

func takenBy(p hostPort, h *held) string {
	if h.to.IsValid() {
		return fmt.Sprintf("%s is already "+errtext.PublishedFor+"%s; stop that container, or "+errtext.ChooseAnotherHostPort, p, h.to)
	}
	return fmt.Sprintf("%s is being published for another container", p)
}

// probe returns a free port of the address, chosen by the kernel.
func (s *Sockets) probe(ctx context.Context, p hostPort) (uint16, error) {
	sock, err := listen(ctx, p)
	if errors.Is(err, unix.EPROTONOSUPPORT) || errors.Is(err, unix.EAFNOSUPPORT) {
		p.proto = datapath.UDP // if the kernel has no sockets for the protocol, any free UDP port number will do
		p.addr = netip.AddrPortFrom(netip.IPv4Unspecified(), 0)
		sock, err = listen(ctx, p)
	}
	if err != nil {
		return 0, fmt.Errorf("choose a %s port on %s: %w", p.proto, p.addr.Addr(), err)
	}
	defer func() { _ = sock.Close() }()
	switch sock := sock.(type) {
	case *net.TCPListener:
		return sock.Addr().(*net.TCPAddr).AddrPort().Port(), nil
	case *net.UDPConn:
		return sock.LocalAddr().(*net.UDPAddr).AddrPort().Port(), nil
	case *os.File:
		return boundPort(sock)
	}
	return 0, fmt.Errorf("choose a %s port: unexpected socket %T", p.proto, sock)
}
