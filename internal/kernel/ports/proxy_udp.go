package ports

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/udp"
)

const (
	// udpIdle is how long a silent client keeps its session, and so the same source port
	// towards the container.
	udpIdle = 90 * time.Second
	// maxDatagram is the largest UDP payload.
	maxDatagram = 65535
	// maxSessions limits the cost of one published port, because senders can forge their
	// addresses.
	maxSessions = 1024
	// evictDivisor divides the idle timeout: if there are too many sessions, one that has been idle for that fraction
	// is evicted for a new client. Otherwise, one sender with many source ports could close the port to everybody.
	evictDivisor = 90
)

// udpProxy forwards datagrams, through one connected socket per client.
type udpProxy struct {
	*proxy
	ctx  context.Context
	sock *net.UDPConn
	raw  syscall.RawConn
	to   netip.AddrPort
	to4  netip.AddrPort

	mu       sync.Mutex
	sessions map[udpClient]*udpSession
	open     int            // the number of the proxy's open file descriptors; see files.acquire
	wg       sync.WaitGroup // wg counts the goroutines of the sessions
}

// udpClient is the sender of a datagram, and the host address to which it was sent. The reply must
// come from that address, which a socket on all addresses does not do by itself.
type udpClient struct {
	addr  netip.AddrPort
	local netip.Addr
	// broadcastLink is the index of the link on which a broadcast arrived, or 0 for unicast.
	broadcastLink int
}

// udpSession is the socket for one client.
type udpSession struct {
	*net.UDPConn
	used      time.Time
	evicted   bool          // whether a new client has taken over the session's file descriptor
	checkedAt atomic.Uint64 // value of proxy.changes when the policy last allowed the client
}

// udpClientOf returns the client of a datagram. ok is false for multicast groups, which other programs of the host have
// joined, and for senders without an address, which no policy can name and no reply can reach.
func udpClientOf(from netip.AddrPort, arrival udp.Arrival) (client udpClient, ok bool) {
	client = udpClient{addr: from, local: arrival.Local}
	if from.Addr().Unmap().IsUnspecified() {
		return client, false
	}
	if arrival.Broadcast() {
		client.broadcastLink = arrival.Link
		return client, arrival.Link != 0
	}
	return client, arrival.Unicast()
}

func newUDPProxy(ctx context.Context, p *proxy, sock *net.UDPConn, to, to4 netip.AddrPort) (*udpProxy, error) {
	raw, err := sock.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("proxy UDP: %w", err)
	}
	if err := udp.EnablePacketInfo(sock); err != nil {
		return nil, fmt.Errorf("proxy UDP: request destination addresses: %w", err)
	}
	return &udpProxy{proxy: p, ctx: ctx, sock: sock, raw: raw, to: to, to4: to4}, nil
}

// ready forwards a few of the waiting datagrams, so that other ports get their turn.
func (u *udpProxy) ready() {
	for range 32 {
		if !readable(u.raw) {
			return
		}
		u.forwardOne()
	}
}

// end ends all sessions.
func (u *udpProxy) end() {
	u.mu.Lock()
	for _, s := range u.sessions {
		_ = s.Close()
	}
	u.mu.Unlock()
	u.wg.Wait()
}

// forwardOne receives one datagram and forwards it.
func (u *udpProxy) forwardOne() {
	buf := u.buffers.Get().(*[maxDatagram]byte)
	defer u.buffers.Put(buf)
	var oob [udp.PacketInfoSize]byte
	n, oobn, _, from, err := u.sock.ReadMsgUDPAddrPort(buf[:], oob[:])
	if err != nil {
		return // the socket is closed
	}
	client, ok := udpClientOf(from, udp.ArrivalOf(oob[:oobn]))
	if !ok {
		return
	}
	server, err := u.session(client)
	if err != nil {
		u.logLimiter.warn(u.log.WithError(err).WithField("container", u.to.String()), "published UDP port: datagram dropped")
		return
	}
	if server == nil {
		return
	}
	_ = server.SetReadDeadline(time.Now().Add(u.Idle))
	// Drop the datagram if the socket is full. Waiting for room, for example because the container does not reply to
	// ARP, would stop all other ports.
	if raw, err := server.SyscallConn(); err == nil {
		_ = raw.Write(func(fd uintptr) bool {
			_, _ = unix.Write(int(fd), buf[:n])
			return true
		})
	}
}

// session returns the socket for a client, and opens one if necessary. It returns nil if the policy refuses the client.
func (u *udpProxy) session(client udpClient) (*udpSession, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if s := u.sessions[client]; s != nil {
		if !u.admitted(client, s) {
			return nil, nil
		}
		s.used = time.Now()
		return s, nil
	}
	if client.broadcastLink != 0 && !u.forwardsBroadcast(client) {
		return nil, nil
	}
	to, change := u.destination(client), u.changes.Load()
	own, ok := u.admitsNew(client.addr.Addr().Unmap(), datapath.UDP, to)
	if !ok {
		return nil, nil
	}
	if (len(u.sessions) >= maxSessions || !u.files.acquire(1, &u.open)) && !u.evictOldest() {
		return nil, fmt.Errorf("%d clients at once", len(u.sessions))
	}
	c, err := u.connect(u.ctx, own, datapath.UDP, to)
	conn, ok := c.(*net.UDPConn)
	if err == nil && !ok {
		err = errors.Join(fmt.Errorf("dial %s: got a %T", u.to, c), c.Close())
	}
	if err != nil {
		u.files.release(1, &u.open)
		return nil, err
	}
	if u.sessions == nil {
		u.sessions = make(map[udpClient]*udpSession)
	}
	server := &udpSession{UDPConn: conn, used: time.Now()}
	server.checkedAt.Store(change)
	u.sessions[client] = server
	u.wg.Go(func() { u.forwardReplies(client, server) })
	return server, nil
}

// forwardsBroadcast reports whether a client's broadcast goes to the container. The container's own does not: it would
// seem to come from the host, and a container that repeats broadcasts would cause a loop.
func (u *udpProxy) forwardsBroadcast(client udpClient) bool {
	return client.addr.Addr().Unmap() != u.destination(client).Addr() && u.AdmitsBroadcasts(client.broadcastLink)
}

// destination returns the container address to which a client's datagrams go.
func (u *udpProxy) destination(client udpClient) netip.AddrPort {
	if client.local.Unmap().Is4() {
		return u.to4
	}
	return u.to
}

// admitted reports whether the policy still allows a client. It checks only after the policy has changed.
func (u *udpProxy) admitted(client udpClient, s *udpSession) bool {
	change := u.changes.Load()
	if s.checkedAt.Load() == change {
		return true
	}
	_, ok := u.Admits(client.addr.Addr().Unmap(), datapath.UDP, u.destination(client))
	if ok {
		s.checkedAt.Store(change)
	}
	return ok
}

// evictOldest ends the session that has been idle longest, unless it was used too recently, and passes its file
// descriptor on to the caller. The caller holds u.mu.
func (u *udpProxy) evictOldest() bool {
	var client udpClient
	var oldest *udpSession
	for c, s := range u.sessions {
		if oldest == nil || s.used.Before(oldest.used) {
			client, oldest = c, s
		}
	}
	if oldest == nil || time.Since(oldest.used) < u.Idle/evictDivisor {
		return false
	}
	oldest.evicted = true
	delete(u.sessions, client)
	_ = oldest.Close()
	return true
}

// forwardReplies sends the container's datagrams back to the client until the session is idle.
func (u *udpProxy) forwardReplies(client udpClient, server *udpSession) {
	defer func() {
		u.mu.Lock()
		evicted := server.evicted
		if !evicted {
			delete(u.sessions, client)
		}
		u.mu.Unlock()
		_ = server.Close()
		if !evicted {
			u.files.release(1, &u.open)
		}
	}()
	raw, err := server.SyscallConn()
	if err != nil {
		return
	}
	oob := client.replyInfo()
	for {
		_ = server.SetReadDeadline(time.Now().Add(u.Idle))
		if err := waitReadable(raw); err != nil || !u.admitted(client, server) {
			return // the session is idle or closed, or the policy now denies the client
		}
		buf := u.buffers.Get().(*[maxDatagram]byte)
		// A read error means that the container's port is closed (ICMP). It may open again, so the session stays.
		if n, err := server.Read(buf[:]); err == nil {
			_, _, _ = u.sock.WriteMsgUDPAddrPort(buf[:n], oob, client.addr)
		}
		u.buffers.Put(buf)
	}
}

// waitReadable returns when a datagram or an error can be read. A buffer is needed only then, so a
// thousand idle ports have none.
func waitReadable(c syscall.RawConn) error {
	return c.Read(func(fd uintptr) bool {
		_, _, err := unix.Recvfrom(int(fd), nil, unix.MSG_PEEK|unix.MSG_DONTWAIT)
		return !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR)
	})
}

// readable reports whether there is a datagram. The check clears a pending error of the socket,
// such as an ICMP error for a reply.
func readable(c syscall.RawConn) (yes bool) {
	_ = c.Control(func(fd uintptr) {
		for range 2 {
			_, _, err := unix.Recvfrom(int(fd), nil, unix.MSG_PEEK|unix.MSG_DONTWAIT)
			yes = err == nil
			if yes {
				return
			}
		}
	})
	return yes
}

// replyInfo returns the control message that sets a reply's source. The sender of a broadcast is a neighbor, so its
// reply leaves by the same link, whatever a VPN's routes say. Other replies may take another path.
func (c udpClient) replyInfo() []byte {
	switch a := c.local; {
	case a.Is4():
		return unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: a.As4(), Ifindex: int32(c.broadcastLink)})
	case a.Is6():
		return unix.PktInfo6(&unix.Inet6Pktinfo{Addr: a.As16(), Ifindex: uint32(c.broadcastLink)})
	}
	return nil
}
