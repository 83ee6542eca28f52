package ports

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// other returns the same port on all addresses of the other family. ok is false unless p is on all
// addresses of its family.
func (p hostPort) other() (o hostPort, ok bool) {
	a := netip.IPv6Unspecified()
	if p.addr.Addr() == a {
		a = netip.IPv4Unspecified()
	}
	return hostPort{p.proto, netip.AddrPortFrom(a, p.addr.Port())}, p.addr.Addr().IsUnspecified()
}

// dualLocked holds a port on all addresses of both families with one socket, which halves the file
// descriptors of a range. It reserves the other family's port too. It returns nil if each family
// needs its own socket.
func (s *Sockets) dualLocked(ctx context.Context, p hostPort) *held {
	o, ok := p.other()
	if !ok || s.held[o] != nil {
		return nil
	}
	sock, err := listenDual(ctx, p.proto, p.addr.Port())
	if err != nil {
		return nil // binding a socket for each family will report the error
	}
	v6, v4 := &held{sock: sock}, &held{}
	v6.otherFamily, v4.otherFamily = v4, v6
	s.files.hold(1)
	if p.addr.Addr().Is4() {
		s.held[p], s.held[o] = v4, v6
	} else {
		s.held[p], s.held[o] = v6, v4
	}
	return s.held[p]
}

// releaseFamilyLocked releases one IP family of a port that one dual-stack socket holds. If the other family is still
// in use, it keeps the socket (IPv6) or gets a new one (IPv4). If the other family was only reserved together with this
// one, it is released too. The caller has removed h from the table and from the count.
func (s *Sockets) releaseFamilyLocked(ctx context.Context, p hostPort, h *held) error {
	o, _ := p.other()
	rest := h.otherFamily
	rest.otherFamily = nil
	if !rest.to.IsValid() {
		s.closed.note(o)
		delete(s.held, o)
		return errors.Join(h.close(), rest.close())
	}
	s.files.hold(1) // count the port of the remaining family
	if rest.sock != nil {
		rest.dual = true // IPv6 keeps the dual-stack socket; see narrowLocked
		return nil
	}
	err := h.close()
	s.closed.note(o)
	s.reopenLocked(ctx, o, rest)
	return err
}

// narrowLocked frees the IPv4 port p if a socket for both families still holds it although only
// IPv6 is in use. It is called only when p is needed again, so that releasing a range family by
// family does not wait for new sockets.
func (s *Sockets) narrowLocked(ctx context.Context, p hostPort) {
	o := hostPort{p.proto, netip.AddrPortFrom(netip.IPv6Unspecified(), p.addr.Port())}
	h := s.held[o]
	if h == nil || !h.dual || !p.addr.Addr().Is4() {
		return
	}
	if err := h.close(); err != nil {
		s.log.WithError(err).WithField("port", o.String()).Warn("could not close a published port's old socket")
	}
	s.closed.note(p)
	s.closed.note(o)
	h.sock, h.service, h.dual = nil, nil, false
	s.reopenLocked(ctx, o, h)
}

// reopenLocked gives a held port its own socket, in place of one that it shared with the other IP family.
func (s *Sockets) reopenLocked(ctx context.Context, p hostPort, h *held) {
	ctx = context.WithoutCancel(ctx)
	sock, err := s.rebindLocked(ctx, p)
	if err == nil {
		h.sock = sock
		h.service, err = s.proxy.start(ctx, sock, h.to, h.to)
	}
	if err != nil {
		s.log.WithError(err).WithField("port", p.String()).Warn("a published port is no longer held")
	}
}

// listenDual opens a socket for both families.
func listenDual(ctx context.Context, proto datapath.Proto, port uint16) (io.Closer, error) {
	return listenIP(ctx, proto, "", netip.AddrPortFrom(netip.IPv6Unspecified(), port))
}

// listen opens the socket. IPv6 sockets accept only IPv6, so that both families can hold the same
// port.
func listen(ctx context.Context, p hostPort) (io.Closer, error) {
	switch {
	case p.proto != datapath.TCP && p.proto != datapath.UDP:
		return bindSCTP(p.addr)
	case p.addr.Addr().Is4():
		return listenIP(ctx, p.proto, "4", p.addr)
	default:
		return listenIP(ctx, p.proto, "6", p.addr)
	}
}

// listenIP opens a TCP or UDP socket. family is "4", "6", or "" for both.
func listenIP(ctx context.Context, proto datapath.Proto, family string, at netip.AddrPort) (io.Closer, error) {
	var lc net.ListenConfig
	switch {
	case !at.Addr().IsUnspecified():
		lc.Control = enableIPOption(unix.IP_FREEBIND) // the host may get the address later
	case proto == datapath.UDP && family == "":
		lc.Control = enableIPOption(unix.IP_MULTICAST_ALL) // receive 224.0.0.1, as IPv4 sockets do by default
	}
	lc.SetMultipathTCP(false) // splice needs plain TCP
	switch proto {
	case datapath.TCP:
		return lc.Listen(ctx, "tcp"+family, at.String())
	case datapath.UDP:
		return lc.ListenPacket(ctx, "udp"+family, at.String())
	default:
		return nil, unix.EPROTONOSUPPORT
	}
}

// enableIPOption returns a function for ListenConfig.Control that turns on an option of a socket of either IP family.
func enableIPOption(option int) func(_, _ string, c syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) (err error) {
		controlErr := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, option, 1) })
		return errors.Join(controlErr, os.NewSyscallError("setsockopt", err))
	}
}

// bindSCTP binds without listening: this suffices to keep other programs away, and no proxy could
// serve an association.
func bindSCTP(a netip.AddrPort) (io.Closer, error) {
	family, sa := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Port: int(a.Port()), Addr: a.Addr().As16()})
	if a.Addr().Is4() {
		family, sa = unix.AF_INET, &unix.SockaddrInet4{Port: int(a.Port()), Addr: a.Addr().As4()}
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, unix.IPPROTO_SCTP)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	f := os.NewFile(uintptr(fd), "sctp")
	err = unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_FREEBIND, 1)
	if err == nil && family == unix.AF_INET6 {
		err = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 1)
	}
	if err == nil {
		err = unix.Bind(fd, sa)
	}
	if err != nil {
		return nil, errors.Join(os.NewSyscallError("bind", err), f.Close())
	}
	return f, nil
}

// boundPort returns the port that the kernel chose.
func boundPort(f *os.File) (uint16, error) {
	sa, err := unix.Getsockname(int(f.Fd()))
	if err != nil {
		return 0, fmt.Errorf("read chosen port: %w", err)
	}
	switch sa := sa.(type) {
	case *unix.SockaddrInet4:
		return uint16(sa.Port), nil
	case *unix.SockaddrInet6:
		return uint16(sa.Port), nil
	}
	return 0, fmt.Errorf("read chosen port: address %T", sa)
}
