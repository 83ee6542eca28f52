package ports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
)

// Reserve implements Kernel.Reserve.
func (s *Sockets) Reserve(ctx context.Context, r datapath.PortRequest) (uint16, error) {
	r, err := normalize(r)
	if err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !r.DryRun {
		port, _, err := s.reserveLocked(ctx, r)
		return port, err
	}
	// A process that is forked meanwhile would keep the ports bound until it executes its program.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	port, bound, err := s.reserveLocked(ctx, r)
	if err != nil {
		return 0, err
	}
	return port, s.dropLocked(ctx, bound...)
}

// reserveLocked grants a normalized request. It returns the port's number, and the ports that were not held before.
func (s *Sockets) reserveLocked(ctx context.Context, r datapath.PortRequest) (uint16, []hostPort, error) {
	if r.First == 0 {
		return s.chooseLocked(ctx, r)
	}
	if r.More > 0 {
		bound, err := s.reserveRangeLocked(ctx, r)
		return r.First, bound, err
	}
	for port := uint32(r.First); port <= uint32(r.Last); port++ {
		if err := ctx.Err(); err != nil {
			return 0, nil, fmt.Errorf("reserve %s port: %w", r.Proto, err)
		}
		bound, err := s.reservePortLocked(ctx, r, uint16(port), false)
		if err == nil {
			return uint16(port), bound, nil
		}
		if !errors.Is(err, datapath.ErrPortTaken) || r.First == r.Last {
			return 0, nil, err
		}
	}
	return 0, nil, fmt.Errorf("no port of %d-%d/%s is free on %s", r.First, r.Last, r.Proto, list(r.Hosts))
}

// normalize validates a request and normalizes its addresses.
func normalize(r datapath.PortRequest) (datapath.PortRequest, error) {
	switch r.Proto {
	case datapath.TCP, datapath.UDP, datapath.SCTP:
	default:
		return r, fmt.Errorf("ports of %s cannot be published", r.Proto)
	}
	if len(r.Hosts) == 0 {
		return r, errors.New("reserve a port: no host address")
	}
	r.Last = cmp.Or(r.Last, r.First)
	if r.First > r.Last || r.First == 0 && r.Last != 0 {
		return r, fmt.Errorf("port range %d-%d: invalid", r.First, r.Last)
	}
	if r.More > 0 && (r.First == 0 || r.First != r.Last || int(r.First)+int(r.More) > math.MaxUint16) {
		return r, fmt.Errorf("%d ports from %d-%d on cannot be reserved together", int(r.More)+1, r.First, r.Last)
	}
	hosts := make([]netip.Addr, 0, len(r.Hosts))
	for _, a := range r.Hosts {
		if !a.IsValid() {
			return r, errors.New("reserve a port: invalid host address")
		}
		if a = a.Unmap(); !slices.Contains(hosts, a) {
			hosts = append(hosts, a)
		}
	}
	r.Hosts = hosts
	return r, nil
}

// list formats addresses for error messages.
func list(addrs []netip.Addr) string {
	var names []string
	for _, a := range addrs {
		names = append(names, a.String())
	}
	return strings.Join(names, ", ")
}

// chooseLocked lets the kernel choose a port for the first address and tries it on the others.
func (s *Sockets) chooseLocked(ctx context.Context, r datapath.PortRequest) (uint16, []hostPort, error) {
	for range maxPortTries {
		if err := ctx.Err(); err != nil {
			return 0, nil, fmt.Errorf("reserve %s port: %w", r.Proto, err)
		}
		port, err := s.probe(ctx, hostPort{r.Proto, netip.AddrPortFrom(r.Hosts[0], 0)})
		if err != nil {
			return 0, nil, err
		}
		bound, err := s.reservePortLocked(ctx, r, port, false)
		if err == nil {
			return port, bound, nil
		}
		if !errors.Is(err, datapath.ErrPortTaken) {
			return 0, nil, err
		}
	}
	return 0, nil, fmt.Errorf("no %s port found that is free on all of %s", r.Proto, list(r.Hosts))
}

// reserveRangeLocked reserves all ports of a range on all addresses, or none.
func (s *Sockets) reserveRangeLocked(ctx context.Context, r datapath.PortRequest) ([]hostPort, error) {
	both := slices.Contains(r.Hosts, netip.IPv4Unspecified()) && slices.Contains(r.Hosts, netip.IPv6Unspecified())
	n := len(r.Hosts)
	if both {
		n--
	}
	if err := s.files.checkRoom((int(r.More) + 1) * n); err != nil {
		return nil, err
	}
	var bound []hostPort
	for i := range uint32(r.More) + 1 {
		err := ctx.Err()
		var some []hostPort
		if err == nil {
			some, err = s.reservePortLocked(ctx, r, r.First+uint16(i), both)
		}
		if err != nil {
			return nil, errors.Join(err, s.dropLocked(ctx, bound...))
		}
		bound = append(bound, some...)
	}
	return bound, nil
}

// reservePortLocked reserves one port on all addresses of the request, or on none. It returns the ports that were not
// held before.
func (s *Sockets) reservePortLocked(ctx context.Context, r datapath.PortRequest, port uint16, both bool) (bound []hostPort, err error) {
	for _, a := range r.Hosts {
		p := hostPort{r.Proto, netip.AddrPortFrom(a, port)}
		if h := s.held[p]; h != nil && !h.to.IsValid() && r.First == r.Last && r.First != 0 {
			continue // an earlier, equal request has reserved the port already
		}
		if _, err := s.bindLocked(ctx, p, both); err != nil {
			return nil, errors.Join(err, s.dropLocked(ctx, bound...))
		}
		bound = append(bound, p)
	}
	return bound, nil
}

// bindLocked opens the socket of one port and adds it to the table.
func (s *Sockets) bindLocked(ctx context.Context, p hostPort, both bool) (*held, error) {
	if err := s.files.checkRoom(1); err != nil {
		return nil, err
	}
	if err := s.checkLentLocked(p, both); err != nil {
		return nil, err
	}
	if both {
		if h := s.dualLocked(ctx, p); h != nil {
			return h, nil
		}
	}
	sock, err := listen(ctx, p)
	if errors.Is(err, unix.EADDRINUSE) {
		if err := s.conflictLocked(p); err != nil {
			return nil, err
		}
		s.narrowLocked(ctx, p)
		sock, err = s.rebindLocked(ctx, p)
	}
	switch {
	case err == nil:
	case errors.Is(err, unix.EADDRINUSE):
		text := fmt.Sprintf("%s is in use by another program; stop it, or "+errtext.ChooseAnotherHostPort, p)
		if p.addr.Addr().IsUnspecified() { // the other program may use only one address, like a resolver at 127.0.0.53
			text += fmt.Sprintf("; or if it listens at some addresses only, publish at another one of this host: -p ADDRESS:%d:PORT", p.addr.Port())
		}
		return nil, &takenError{text: text, foreign: true}
	case errors.Is(err, unix.EPROTONOSUPPORT), errors.Is(err, unix.EAFNOSUPPORT):
		// NAT for the port works without a socket. The port is just not reserved against other programs.
		if err := s.conflictLocked(p); err != nil {
			return nil, err
		}
		s.warnLocked(p)
	default:
		return nil, fmt.Errorf("hold %s: %w", p, err)
	}
	h := &held{sock: sock}
	s.held[p] = h
	s.files.hold(1)
	return h, nil
}

// warnLocked logs once per protocol that its ports cannot be held here.
func (s *Sockets) warnLocked(p hostPort) {
	if s.warned[p.proto] {
		return
	}
	s.warned[p.proto] = true
	s.log.WithField("port", p.String()).
		Warn("this kernel has no such sockets: other programs can bind published ports")
}
