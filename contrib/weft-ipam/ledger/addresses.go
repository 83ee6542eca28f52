package ledger

import (
	"context"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
)

// Take allocates the requested address, or the system's next free address.
func (l *Ledger) Take(ctx context.Context, q ipamapi.Request) (a ipamapi.Answer, err error) {
	err = l.forHost(ctx, q, noNetwork(q), func(n Network) (err error) {
		mark := Mark{Host: q.Host, Key: q.Key}
		var found []Address
		switch {
		case !q.Address.IsValid():
			found, err = l.marked(ctx, n, mark)
		case usable(n.Subnet, q.Address):
			found, err = l.system.At(ctx, n, q.Address)
		default:
			err = server.Refuse("address %s is not a host's address in %s", q.Address, n.Subnet)
		}
		switch {
		case err != nil:
			return err
		case slices.ContainsFunc(found, func(x Address) bool { return x.Host == q.Host }):
			a.Address = found[0].Addr
			return nil
		case len(found) == 1 && found[0].Host != "":
			return server.HeldError{Address: q.Address, Host: found[0].Host}
		}
		gateway, err := l.gateway(ctx, n, q) // this call reserves the gateway again if somebody deleted its record
		if err != nil {
			return err
		}
		if len(found) > 0 || q.Address == gateway {
			return server.Refuse("address %s is not free in %s", q.Address, n.Subnet)
		}
		a.Address, err = l.allocate(ctx, n, q)
		return err
	})
	return a, err
}

// Bind records which container uses an address.
func (l *Ledger) Bind(ctx context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	if err := Unknown(q.Options, func(string) bool { return false }, "an endpoint has none, so leave it out"); err != nil {
		return ipamapi.Answer{}, err
	}
	return ipamapi.Answer{}, l.forHost(ctx, q, noNetwork(q), func(n Network) error {
		held, err := l.held(ctx, n, q)
		if err != nil {
			return err
		} else if len(held) == 0 {
			return server.Refuse("address %s was not granted to this host", q.Address)
		}
		if q.Endpoint == "" {
			q.Name, q.MAC = "", ""
		}
		return l.system.Describe(ctx, held[0], q)
	})
}

// GiveBack releases an address, if the host holds it.
func (l *Ledger) GiveBack(ctx context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	return ipamapi.Answer{}, l.forHost(ctx, q, nil, func(n Network) error {
		held, err := l.held(ctx, n, q)
		if err != nil {
			return err
		}
		return l.deleteAll(ctx, held)
	})
}

// List returns the host's addresses.
func (l *Ledger) List(ctx context.Context, q ipamapi.Request) (a ipamapi.Answer, err error) {
	err = l.forHost(ctx, q, noNetwork(q), func(n Network) error {
		held, err := l.marked(ctx, n, Mark{Host: q.Host})
		for _, x := range held {
			a.Addresses = append(a.Addresses, x.Addr)
		}
		return err
	})
	return a, err
}

// held returns the host's record of the request's address, if it has one.
func (l *Ledger) held(ctx context.Context, n Network, q ipamapi.Request) ([]Address, error) {
	if !n.Subnet.Contains(q.Address) {
		return nil, nil
	}
	found, err := l.system.At(ctx, n, q.Address)
	return slices.DeleteFunc(found, func(x Address) bool { return x.Addr != q.Address || x.Host != q.Host }), err
}

// marked returns the addresses with the given ownership mark, sorted. It filters the results again, because the IPAM
// system's search may ignore a filter or letter case.
func (l *Ledger) marked(ctx context.Context, n Network, m Mark) ([]Address, error) {
	found, err := l.system.Marked(ctx, n, m)
	slices.SortFunc(found, func(x, y Address) int { return x.Addr.Compare(y.Addr) })
	return slices.DeleteFunc(found, func(x Address) bool {
		return !n.Subnet.Contains(x.Addr) || x.Host != m.Host || x.Gateway != m.Gateway || m.Key != "" && x.Key != m.Key
	}), err
}

func (l *Ledger) deleteAll(ctx context.Context, addresses []Address) error {
	for _, x := range addresses {
		if err := l.system.Delete(ctx, x.Ref); err != nil {
			return err
		}
	}
	return nil
}

func usable(subnet netip.Prefix, a netip.Addr) bool {
	return subnet.Contains(a) && a != subnet.Addr() && (a.Is6() || a != netipx.PrefixLastIP(subnet))
}
