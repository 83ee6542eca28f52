package recorder

import (
	"net/netip"
	"sync"

	"github.com/weftnet/weft/internal/datapath"
)

// maxProxied limits the entries for the proxy between two reads. A connection has two.
const maxProxied = 8192

// proxiedConnections has the connections that the proxy of published ports has reported since the last read. The
// firewall sees only the proxy's own.
type proxiedConnections struct {
	mu       sync.Mutex // mu guards attempts. The driver may hold its own locks.
	attempts map[datapath.Attempt]uint64
}

// NoteProxied adds a connection of the proxy. As in the firewall, only an entry of the kind AttemptStarted has a count.
func (r *Recorder) NoteProxied(kind datapath.AttemptKind, client netip.Addr, proto datapath.Proto, to netip.AddrPort) {
	p := &r.proxied
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.attempts == nil {
		p.attempts = map[datapath.Attempt]uint64{}
	}
	attempt := datapath.Attempt{Kind: kind, From: client.WithZone(""), To: to.Addr(), Proto: proto, Port: to.Port()}
	count, known := p.attempts[attempt]
	switch {
	case !known && len(p.attempts) >= maxProxied:
		attempt = datapath.Attempt{Kind: datapath.AttemptServerLimited, To: to.Addr()}
	case kind == datapath.AttemptStarted:
		count++
	}
	p.attempts[attempt] = count
}

func (p *proxiedConnections) isEmpty() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.attempts) == 0
}

// moveTo adds the connections to the changes of a read, and forgets them.
func (p *proxiedConnections) moveTo(changes map[datapath.Attempt]uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for attempt, count := range p.attempts {
		changes[attempt] += count
	}
	p.attempts = nil
}
