package ipam

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/claims"
	"github.com/weftnet/weft/ipam/divided"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/networks"
	"github.com/weftnet/weft/ipam/space"
)

// pool is one subnet of one space.
type pool struct {
	mu sync.Mutex
	networks.Terms
	*book.Book
	claims *claims.Book    // nil outside shared spaces
	blocks *divided.Ledger // nil outside divided spaces
	leases *leases.Book    // nil without a DHCP server
	unsure bool            // writing its record failed, and the record may differ
	// busy holds the addresses that are being written. All of them are taken.
	busy map[netip.Addr]*busy
	// repeated has the auxiliary addresses that the engine has requested since it requested a shared pool again; nil: it has not.
	repeated map[netip.Addr]bool
	// adopted: a network requested the pool when it existed, and gets the gateway that it has. The
	// network took over a pool that had none, or is a swarm's, which a crash does not end.
	adopted bool
	// unconfirmed: this host's swarm allocator has not named the pool in its term of office.
	// Addresses that it has not named are in doubt, then and later.
	unconfirmed bool
	// found: its record was lost, and a request for an address brought it back, without the options of its network.
	found bool
	// routed: chosen although a route of the host leads there.
	routed    bool
	releasing bool // the whole pool will be deleted
	closed    bool // no more addresses are assigned; the pool will be deleted
}

// newPool returns a pool without addresses.
func (i *IPAM) newPool(t networks.Terms) *pool {
	p := &pool{
		Book: book.New(order(t.Pool), i.started), Terms: t, busy: map[netip.Addr]*busy{},
	}
	p.Rule(p.Rules())
	if p.Shared() {
		p.claims = i.shared.Book(owner{p, i}, p.Book, &p.Terms, i.clock)
	}
	if p.Divided() {
		p.blocks = i.divided.Ledger(p.Pool)
		p.blocks.Serve(owner{p, i}, p.Book, &p.Terms)
	}
	if link := p.DHCP(); link != "" {
		p.leases = i.dhcp.Book(owner{p, i}, link, p.String(), p.Prefix, p.Options.FallbackIn(p.Prefix))
	}
	return p
}

func (i *IPAM) clock() time.Time { return i.now() } // tests change now

// order returns the order in which addresses of a pool are chosen.
func order(k space.Pool) book.Order {
	switch {
	case k.Global():
		return book.InTurn
	case k.Shared():
		return book.OwnFirst
	}
	return book.Lowest
}

func (p *pool) open() bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.closed
}

// lacks reports whether an ID names a network that the pool could have but does not.
func (p *pool) lacks(id space.ID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.Lacks(id.Sub)
}

// owner is a pool as the packages claims, divided and leases see it.
type owner struct {
	*pool
	in *IPAM
}

func (p owner) Lock() { p.mu.Lock() }

func (p owner) Unlock() { p.mu.Unlock() }

// Forget deletes the records of names whose addresses belong to another host now.
func (p owner) Forget(ctx context.Context, lost []book.Binding) { p.in.forgetNames(ctx, p.pool, lost) }

func (p owner) Settled(a netip.Addr) bool { return p.busy[a] == nil && !p.closed }

// Unused marks addresses without an endpoint as awaited, so that forsake frees them.
func (p owner) Unused() func(netip.Addr) bool {
	unused := p.in.noEndpoint(p.pool)
	return func(a netip.Addr) bool {
		if !p.Since(a).IsZero() || !unused(a) {
			return false
		}
		p.Await(a, p.in.now(), "")
		return true
	}
}
