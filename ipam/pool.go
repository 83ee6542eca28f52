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
	"github.com/weftnet/weft/ipam/stock"
)

// pool is one subnet of one space.
type pool struct {
	mu sync.Mutex
	networks.Terms
	*book.Book
	claims *claims.Book    // nil outside shared spaces
	blocks *divided.Ledger // nil outside divided spaces
	leases *leases.Book    // nil without a DHCP server
	stock  *stock.Stock    // nil without an address server
	unsure bool            // writing its record failed, and the record may differ
	// busy holds the addresses that are being written. All of them are taken.
	busy map[netip.Addr]*busy
	// repeated has the auxiliary addresses that the engine has requested since it requested a shared pool again; it is
	// nil until then.
	repeated map[netip.Addr]bool
	// adopted means that a network requested the pool when it already existed, and so gets the existing gateway. The
	// network either took over a pool without a network, or is a swarm network, which survives a crash.
	adopted bool
	// unconfirmed: this host's swarm allocator has not requested the pool since this host became leader. Addresses that
	// it has not requested stay in doubt even after it confirms the pool.
	unconfirmed bool
	// found means that the pool's record was lost, and an address request restored the pool without its options.
	found bool
	// routed means that the subnet was chosen although a route of the host covers it.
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
	if p.Options.Server.URL != "" {
		p.stock = i.stocks.Serve(p.Pool, owner{p, i})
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

// owner adapts a pool to the Pool interfaces of the packages claims, divided, leases and stock.
type owner struct {
	*pool
	in *IPAM
}

func (p owner) Lock() { p.mu.Lock() }

func (p owner) Unlock() { p.mu.Unlock() }

// Forget deletes the records of names whose addresses belong to another host now.
func (p owner) Forget(ctx context.Context, lost []book.Binding) { p.in.forgetNames(ctx, p.pool, lost) }

func (p owner) Settled(a netip.Addr) bool { return p.busy[a] == nil && !p.closed }

// Unused marks addresses without an endpoint as awaited, so that releaseOverdue frees them.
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
