package ports

import (
	"context"
	"errors"
	"io"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

// A port is not always free when weft has closed its socket. A child that the plugin has just forked, as for iptables,
// has a copy of each socket until it executes its program. And weft often binds a port again at once, as when the port
// moves to another endpoint of its container.

const (
	// rebindTime is how long after closing a socket weft takes EADDRINUSE for a copy of that socket.
	rebindTime = time.Second
	// rebindPause is the time between two attempts to bind such a port.
	rebindPause = time.Millisecond
)

// familyPort is a port on any address of one IP family. Sockets on different addresses can conflict too.
type familyPort struct {
	proto datapath.Proto
	ipv4  bool
	port  uint16
}

func (p hostPort) inFamily() familyPort {
	return familyPort{p.proto, p.addr.Addr().Is4(), p.addr.Port()}
}

// closedPorts records when weft has last closed a socket of each port.
type closedPorts struct {
	at     map[familyPort]time.Time
	latest time.Time
}

// note records that a socket of p is being closed.
func (c *closedPorts) note(p hostPort) {
	if time.Since(c.latest) >= rebindTime { // no entry matters any more
		c.at = map[familyPort]time.Time{}
	}
	c.latest = time.Now()
	c.at[p.inFamily()] = c.latest
}

// mayLinger reports whether a copy of a closed socket may still hold p.
func (c *closedPorts) mayLinger(p hostPort) bool {
	return time.Since(c.at[p.inFamily()]) < rebindTime
}

// rebindLocked is listen, but waits for a port that weft has just closed.
func (s *Sockets) rebindLocked(ctx context.Context, p hostPort) (io.Closer, error) {
	for {
		sock, err := listen(ctx, p)
		if !errors.Is(err, unix.EADDRINUSE) || !s.closed.mayLinger(p) || !supervise.Sleep(ctx, rebindPause) {
			return sock, err
		}
	}
}
