package ports

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// tcpProxy forwards TCP connections.
type tcpProxy struct {
	*proxy
	raw    syscall.RawConn // the listening socket
	to     netip.AddrPort
	to4    netip.AddrPort
	ctx    context.Context // canceling ctx ends all connections of this proxy
	cancel context.CancelFunc
	conns  sync.WaitGroup
	open   int // the number of the proxy's open file descriptors; see files.acquire
}

func (t *tcpProxy) end() {
	t.cancel()
	t.conns.Wait()
}

// ready accepts a few of the waiting connections, so that other ports get their turn.
func (t *tcpProxy) ready() (pause time.Duration) {
	for range 16 {
		client, err := t.accept()
		if err != nil && !errors.Is(err, unix.EAGAIN) {
			t.logLimiter.warn(t.log.WithError(err).WithField("container", t.to.String()), "published port: accept failed")
			return acceptPause
		}
		if err != nil {
			return 0
		}
		to := t.to
		if client.LocalAddr().(*net.TCPAddr).IP.To4() != nil {
			to = t.to4
		}
		from := client.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
		change := t.changes.Load()
		own, ok := t.admitsNew(from, datapath.TCP, to)
		if !ok {
			reset(client)
			continue
		}
		ctx, end := context.WithCancel(t.ctx)
		x := &proxyConn{client: clientOf(client), port: &t.open, end: end, admitted: func() bool {
			_, ok := t.Admits(from, datapath.TCP, to)
			return ok
		}}
		if !t.clients.admit(x) {
			end()
			t.logLimiter.warn(t.log.WithField("container", t.to.String()), "published port: too many connections at once, refused")
			reset(client)
			continue
		}
		if t.changes.Load() != change && !x.admitted() { // the policy changed meanwhile, and Recheck may have missed this connection
			end()
		}
		t.conns.Go(func() {
			defer end()
			defer t.clients.release(x)
			t.passTCP(ctx, client, own, to)
		})
	}
	return 0
}

func (t *tcpProxy) accept() (client *net.TCPConn, err error) {
	fd := -1
	cerr := t.raw.Control(func(l uintptr) {
		fd, _, err = unix.Accept4(int(l), unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
	})
	if cerr != nil || errors.Is(err, unix.ECONNABORTED) || errors.Is(err, unix.EINTR) {
		return nil, unix.EAGAIN
	}
	if err != nil {
		return nil, os.NewSyscallError("accept4", err)
	}
	f := os.NewFile(uintptr(fd), "tcp")
	defer func() { _ = f.Close() }() // net.FileConn duplicates the descriptor
	c, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	client, ok := c.(*net.TCPConn)
	if !ok {
		return nil, errors.Join(fmt.Errorf("accepted a %T", c), c.Close())
	}
	if client.RemoteAddr() == nil { // the client has reset the connection already
		_ = client.Close()
		return nil, unix.EAGAIN
	}
	_ = client.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true}) // keepalives end the connection of a vanished client within minutes
	return client, nil
}

// passTCP connects a client to the container and copies both ways until both directions have ended.
func (p *proxy) passTCP(ctx context.Context, client *net.TCPConn, own bool, to netip.AddrPort) {
	server, err := p.dialTCP(ctx, own, to)
	if err != nil {
		p.log.WithError(err).WithField("container", to.String()).Debug("published port: container does not respond")
		reset(client) // reset the client, as a closed port would
		return
	}
	Splice(ctx, client, server)
}

// Splice copies both ways until both directions have ended, or ctx has, and closes the connections.
func Splice(ctx context.Context, client, server *net.TCPConn) {
	abort := func() {
		reset(client)
		reset(server)
	}
	stop := context.AfterFunc(ctx, abort)
	var wg sync.WaitGroup
	wg.Go(func() { copyHalf(server, client, abort) })
	copyHalf(client, server, abort)
	wg.Wait()
	stop()
	_ = client.Close()
	_ = server.Close()
}

func (p *proxy) dialTCP(ctx context.Context, own bool, to netip.AddrPort) (*net.TCPConn, error) {
	c, err := p.connect(ctx, own, datapath.TCP, to)
	if err != nil {
		return nil, err
	}
	t, ok := c.(*net.TCPConn)
	if !ok {
		_ = c.Close()
		return nil, fmt.Errorf("dial %s: got a %T", to, c)
	}
	return t, nil
}

// copyHalf copies one direction. It forwards the end of the stream, so that protocols work that
// close one direction and then read the reply. After an error, it resets both connections, so that
// neither side takes a truncated stream as complete.
func copyHalf(dst, src *net.TCPConn, abort func()) {
	_, err := io.Copy(dst, src) // io.Copy uses splice(2), so the data stays in the kernel
	if err == nil {
		err = dst.CloseWrite()
	}
	if err != nil {
		abort()
	}
}

// reset closes a connection with RST. It has no effect on a closed one.
func reset(c *net.TCPConn) {
	_ = c.SetLinger(0)
	_ = c.Close()
}
