package ipam

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/divided"
	"github.com/weftnet/weft/ipam/networks"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
	"github.com/weftnet/weft/ipam/stock"
)

// addressServer is the authority for pools with server=URL. This host assigns and records the addresses of its stock as
// in a pool of its own.
type addressServer struct{ local }

func lostStock(subnet netip.Prefix) error {
	return fmt.Errorf("pool %s: the record of its address server is lost; run `weft network restore`", subnet)
}

func (s addressServer) keep(ctx context.Context, t *networks.Terms, beside store.Batch) error {
	if t.Options.Server.URL == "" {
		return lostStock(t.Prefix)
	}
	return s.local.keep(ctx, t, beside)
}

func (s addressServer) take(ctx context.Context, p *pool, r addressRequest) (a netip.Addr, reserved bool, err error) {
	if p.stock == nil {
		return a, false, lostStock(p.Prefix)
	}
	gateway := p.stock.Settings().Gateway
	if r.kind == book.Gateway && gateway.IsValid() {
		if r.want = cmp.Or(r.want, gateway); r.want != gateway {
			return a, false, fmt.Errorf("gateway %s of pool %s: the address server has %s; set the same --gateway, or none", r.want, p.Prefix, gateway)
		}
	} else if r.want.IsValid() && r.want == gateway {
		return a, false, fmt.Errorf("address %s is the gateway of pool %s; choose another", gateway, p.Prefix)
	}
	defer p.stock.Changed()
	asking, cancel := beforeAnswer(ctx) // leaves time to record an address that was kept for a name
	defer cancel()
	var refused error
	r.blocks = p.stock
	r.relist = func(context.Context, *pool) error {
		refused = p.stock.Get(asking, netip.Addr{}, r.conflicts...)
		return nil
	}
	for range 8 { // what the server grants may go to other requests
		var other *divided.NotOwnedError
		if a, reserved, err = s.pick(ctx, p, r); errors.As(err, &other) {
			if !reserved && !r.want.IsValid() {
				return a, false, errLostRace // it was kept for the name until just now
			}
			if err := p.stock.Get(asking, other.Addr); err != nil {
				return a, false, fmt.Errorf("address %s of pool %s: %w", other.Addr, p.Prefix, err)
			}
		} else if !errors.Is(err, divided.ErrNoneLeft) {
			return a, reserved, err
		}
		if refused != nil {
			break
		}
	}
	return a, false, fmt.Errorf("no address in pool %s: %w", p.Prefix, cmp.Or(refused, errLostRace))
}

// release tells the server later: the engine never repeats a release.
func (s addressServer) release(ctx context.Context, p *pool, a netip.Addr, beside store.Batch) error {
	if p.stock != nil && a.IsValid() {
		p.stock.Freeing(a)
		defer p.stock.Changed()
	}
	err := s.local.release(ctx, p, a, beside)
	if err == nil && p.stock != nil && !a.IsValid() {
		p.stock.Leave()
	}
	return err
}

// requestServerPool creates a pool with the subnet and the gateway of an address server.
func (i *IPAM) requestServerPool(ctx context.Context, r options.Request) (id space.ID, router netip.Prefix, err error) {
	o := r.Options.Server
	if r.Global() {
		return id, router, fmt.Errorf("ipam option server=%s: the leader of a swarm cannot ask for other hosts; use the plugin with local scope, and create the network with --config-only on each node", o.URL)
	}
	if r.Sub.IsValid() {
		return id, router, fmt.Errorf("ipam option server=%s: the server chooses addresses; leave --ip-range out", o.URL)
	}
	if name, ok := r.Options.Raw["server.network"]; ok && name == "" && !r.Prefix.IsValid() { // not in Parse, which reads records too
		return id, router, errors.New("ipam option server.network is empty: write the network's name, or leave it out for a new subnet")
	}
	q := ipamapi.Request{Subnet: r.Prefix, NetworkName: o.Network, IPv6: r.V6 || r.Prefix.Addr().Is6(), Options: o.Options}
	switch {
	case r.Prefix.IsValid():
	case q.IPv6:
		q.PrefixLength = cmp.Or(r.Bits, 64)
	case o.Network == "":
		q.PrefixLength = cmp.Or(r.Bits, o.Prefix, 24)
	default: // a misspelt name creates no network
		q.PrefixLength = cmp.Or(r.Bits, o.Prefix)
	}
	s, err := i.stocks.Join(ctx, o.URL, q)
	if err != nil {
		return id, router, err
	}
	r.Pool = s.Key()
	for _, p := range i.poolsWithSubnet(r.Prefix) {
		// A pool is for one network, and a network has one pool: a second would see the first's addresses as orphans.
		if samePool := p.Pool == r.Pool; p.open() && samePool != s.Same(p.stock) {
			err = i.inUse(r.Prefix, p)
		}
	}
	if err == nil {
		id, err = i.requestPool(ctx, r)
	}
	if p := i.pool(r.Pool); p == nil || p.stock != s {
		s.Leave()
	}
	s.Changed()
	return id, r.With(s.Settings().Gateway), err
}

// Contents returns the pool's book, and how many spare addresses it should have: by default 8, but no more than an
// eighth of the subnet, which other hosts need too. p.mu is held.
func (p owner) Contents() (*book.Book, int) {
	if n := p.Options.Server.Spare; n != nil {
		return p.Book, *n
	}
	return p.Book, 1 << min(p.Prefix.Addr().BitLen()-p.Prefix.Bits(), 6) / 8
}

// StockOf returns the stock of a subnet, or nil. See [stock.Host.Find].
func (i *IPAM) StockOf(subnet netip.Prefix, a netip.Addr) *stock.Stock {
	return i.stocks.Find(subnet, a)
}

// Bind tells the address server of a subnet, if it has one, who has an address. See [stock.Stock.Bind].
func (i *IPAM) Bind(ctx context.Context, q ipamapi.Request, chosenMAC bool) (labels map[string]string, err error) {
	ctx, cancel := beforeAnswer(ctx)
	defer cancel()
	if s := i.StockOf(q.Subnet, q.Address); s != nil {
		labels, err = s.Bind(ctx, q.Address, stock.Use{Endpoint: q.Endpoint, Name: q.Name, MAC: q.MAC, Options: q.Options}, chosenMAC)
	}
	return labels, err
}
