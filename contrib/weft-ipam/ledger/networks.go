package ledger

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/contrib/weft-ipam/rest"
	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
)

const (
	// GatewayOption names the gateway of a network.
	GatewayOption = "gateway"

	maxName = 200 // the maximum name length in characters, which is the size of the shortest field that stores a name
)

// Network finds a network by key, name or subnet, or creates it.
func (l *Ledger) Network(ctx context.Context, q ipamapi.Request) (a ipamapi.Answer, err error) {
	if q.Subnet.IsValid() {
		q.IPv6 = q.Subnet.Addr().Is6()
	}
	if q.NetworkName != rest.Line(q.NetworkName, maxName) {
		return a, server.Refuse("server.network=%q: want at most %d printable characters, and single spaces between words", q.NetworkName, maxName)
	}
	space, err := l.system.Space(ctx, q.Options)
	if err != nil {
		return a, err
	}
	if a, joined, err := l.joinExisting(ctx, space, q); joined || err != nil {
		return a, err
	}
	err = l.plan.do(ctx, func() (err error) {
		n, err := l.find(ctx, space, q)
		if err == nil && n == nil {
			n, err = l.create(ctx, space, q)
		}
		if err != nil {
			return err
		}
		a.Network, a.Subnet = n.id(), n.Subnet
		joined := slices.Contains(n.Users, User(q))
		err = l.checkOptions(ctx, *n, q)
		if err == nil {
			a.Gateway, err = l.gateway(ctx, *n, q)
		}
		if joined && errors.As(err, new(server.Refusal)) {
			if undone := l.undo(ctx, *n, q); undone != nil { // return no Refusal, which would tell the host that there is nothing to release
				return errors.New(err.Error() + "; " + undone.Error())
			}
		}
		if err != nil || joined || !n.Created {
			return err
		}
		n.Users = append(n.Users, User(q))
		return l.system.SetUsers(ctx, *n)
	})
	return a, err
}

// joinExisting joins a network that exists and has its gateway's record. It searches without the plan's lock, so that
// many hosts can join at once. If joined is false, the caller decides with that lock.
func (l *Ledger) joinExisting(ctx context.Context, space string, q ipamapi.Request) (a ipamapi.Answer, joined bool, err error) {
	n, err := l.find(ctx, space, q)
	if n == nil || err != nil {
		return a, false, err
	}
	gateway, free, err := l.findGateway(ctx, *n, q)
	if err == nil && !free {
		err = l.checkOptions(ctx, *n, q)
	}
	if free || errors.As(err, new(server.Refusal)) {
		return a, false, nil
	}
	a = ipamapi.Answer{Network: n.id(), Subnet: n.Subnet, Gateway: gateway}
	if err != nil || !n.Created {
		return a, err == nil, err
	}
	joined, err = l.addUser(ctx, *n, User(q))
	return a, joined, err
}

func (l *Ledger) checkOptions(ctx context.Context, n Network, q ipamapi.Request) error {
	if system, ok := l.system.(OptionChecker); ok {
		return system.CheckOptions(ctx, n, q.Options)
	}
	return nil
}

// undo rolls back a refused request for a created network, unless the host has addresses in that network.
func (l *Ledger) undo(ctx context.Context, n Network, q ipamapi.Request) error {
	if held, err := l.marked(ctx, n, Mark{Host: q.Host}); len(held) > 0 || err != nil {
		return err
	}
	return l.leave(ctx, n, func(user string) bool { return user == User(q) })
}

// leave removes users from a created network, and deletes the network with its last user. The stored users stay until
// the final request, so that a repeated call still finds the network by its key.
func (l *Ledger) leave(ctx context.Context, n Network, leaves func(user string) bool) error {
	before := len(n.Users)
	n.Users = slices.DeleteFunc(n.Users, leaves)
	if len(n.Users) == 0 {
		var deleted bool
		err := l.allocation.do(ctx, n.id(), func() (err error) {
			deleted, err = l.deleteIfEmpty(ctx, n)
			return err
		})
		if deleted || err != nil {
			return err
		}
	}
	if len(n.Users) == before {
		return nil
	}
	return l.setRemainingUsers(ctx, n)
}

// setRemainingUsers writes a network's users after some have left. It returns no refusal, because the host would give
// up, and its entry would keep the network from ever being deleted.
func (l *Ledger) setRemainingUsers(ctx context.Context, n Network) error {
	err := l.system.SetUsers(ctx, n)
	if errors.As(err, new(server.Refusal)) {
		return errors.New(err.Error())
	}
	return err
}

// byKey returns the created network that a host requested with q's key, or nil. An adopted network has no record of its
// hosts.
func (l *Ledger) byKey(ctx context.Context, q ipamapi.Request) (*Network, error) {
	all, err := l.system.Created(ctx)
	if i := slices.IndexFunc(all, func(n Network) bool { return n.Created && slices.Contains(n.Users, User(q)) }); i >= 0 {
		return &all[i], err
	}
	return nil, err
}

func (l *Ledger) find(ctx context.Context, space string, q ipamapi.Request) (*Network, error) {
	n, err := l.byKey(ctx, q)
	if n != nil || err != nil {
		return n, err
	}
	var found []Network
	if q.NetworkName != "" {
		found, err = l.system.Networks(ctx, space, netip.Prefix{}, q.NetworkName)
		found = slices.DeleteFunc(found, func(n Network) bool { return n.Subnet.Addr().Is6() != q.IPv6 })
	}
	if err == nil && len(found) == 0 && q.Subnet.IsValid() {
		found, err = l.system.Networks(ctx, space, q.Subnet, "")
	}
	switch {
	case err != nil || len(found) == 0:
		return nil, err
	case len(found) > 1:
		return nil, server.Refuse("%d networks match, among them %s and %s; rename or delete all but one", len(found), found[0].Subnet, found[1].Subnet)
	case q.Subnet.IsValid() && q.Subnet != found[0].Subnet:
		return nil, server.Refuse("network %s has subnet %s, not %s; leave out --subnet", q.NetworkName, found[0].Subnet, q.Subnet)
	}
	return &found[0], nil
}

func (l *Ledger) create(ctx context.Context, space string, q ipamapi.Request) (*Network, error) {
	bits, longest := q.PrefixLength, 30
	if q.Subnet.IsValid() {
		bits = q.Subnet.Bits()
	}
	if q.IPv6 {
		longest = 126
	}
	switch {
	case bits == 0 && !q.Subnet.IsValid():
		return nil, server.Refuse("the plan has no network %q; to create one, give --subnet or server.prefix", q.NetworkName)
	case bits > longest:
		return nil, server.Refuse("a /%d has no room for a gateway and a container; ask for /%d or a larger network", bits, longest)
	}
	if _, err := wantedGateway(q.Subnet, q); err != nil {
		return nil, err
	}
	refusal := server.Refuse("no container has a free /%d; give weft-ipam one with --container", bits)
	if q.Subnet.IsValid() {
		refusal = server.Refuse("subnet %s is no network of the plan, and in no --container of weft-ipam; create it in the plan first", q.Subnet)
	}
	for _, p := range l.containers {
		if p.Addr().Is6() != q.IPv6 || p.Bits() >= bits || q.Subnet.IsValid() && !p.Overlaps(q.Subnet) {
			continue
		}
		container, err := l.system.Container(ctx, space, p)
		if err != nil {
			return nil, err
		} else if container == nil {
			continue // the network container is in another address space
		}
		if q.Subnet.IsValid() { // check for overlaps, because Infoblox and NetBox would nest one network in another
			children, err := l.system.Children(ctx, *container)
			if err != nil {
				return nil, err
			}
			if i := slices.IndexFunc(children, q.Subnet.Overlaps); i >= 0 {
				refusal = server.Refuse("subnet %s overlaps %s; choose a free one, or leave out --subnet", q.Subnet, children[i])
				continue
			}
		}
		if n, err := l.system.CreateNetwork(ctx, *container, q); n != nil || err != nil {
			return n, err
		}
	}
	return nil, refusal
}

func wantedGateway(subnet netip.Prefix, q ipamapi.Request) (netip.Addr, error) {
	text, given := q.Options[GatewayOption]
	a, _ := netip.ParseAddr(text)
	if a.IsValid() && a.Is6() != (q.IPv6 || subnet.Addr().Is6()) {
		return netip.Addr{}, nil // the gateway option is meant for the Docker network's subnet of the other IP family
	}
	if given && !usable(subnet, a) {
		return a, server.Refuse("server.gateway=%s: want a host's address in the subnet; for a new network, give --subnet too", text)
	}
	return a, nil
}

// gateway returns a network's gateway, and reserves the address unless another record already keeps it from being
// allocated.
func (l *Ledger) gateway(ctx context.Context, n Network, q ipamapi.Request) (netip.Addr, error) {
	a, free, err := l.findGateway(ctx, n, q)
	if !free {
		return a, err
	}
	err = l.exclusively(ctx, n, func(n Network) (err error) {
		a, free, err = l.findGateway(ctx, n, q)
		if free {
			_, err = l.system.CreateAddress(ctx, n, Mark{Gateway: true}, ipamapi.Request{Address: a, Options: q.Options})
		}
		return err
	})
	return a, err
}

// findGateway returns a network's gateway, and whether its address has no record yet.
func (l *Ledger) findGateway(ctx context.Context, n Network, q ipamapi.Request) (a netip.Addr, free bool, err error) {
	if n.Unfit != "" {
		return a, false, server.Refuse("network %s %s", n.Subnet, n.Unfit)
	}
	a, err = wantedGateway(n.Subnet, q)
	if err != nil {
		return a, false, err
	}
	reserved, err := l.marked(ctx, n, Mark{Gateway: true})
	switch {
	case err != nil:
		return a, false, err
	case a.IsValid() && n.Created && len(reserved) > 0 && a != reserved[0].Addr:
		return a, false, server.Refuse("network %s has gateway %s, not %s; leave out server.gateway", n.Subnet, reserved[0].Addr, a)
	case a.IsValid():
	case usable(n.Subnet, n.Router):
		a = n.Router
	case len(reserved) > 0:
		a = reserved[0].Addr
	default:
		a = n.Subnet.Addr().Next()
	}
	if slices.ContainsFunc(reserved, func(x Address) bool { return x.Addr == a }) {
		return a, false, nil
	}
	users, err := l.system.At(ctx, n, a)
	switch {
	case err != nil:
	case len(users) == 0:
		return a, true, nil
	case users[0].Host != "":
		err = server.Refuse("gateway %s is granted to host %s; give the right one with server.gateway", a, users[0].Host)
	}
	return a, false, err
}

// ReleaseNetwork releases the host's addresses, and deletes a created network that nobody else uses.
func (l *Ledger) ReleaseNetwork(ctx context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	if q.Network != "" { // other hosts need not wait while the addresses are deleted
		var created bool
		err := l.forHost(ctx, q, nil, func(n Network) error {
			created = n.Created
			return l.releaseAll(ctx, n, q.Host)
		})
		if err != nil || !created {
			return ipamapi.Answer{}, err
		}
	}
	return ipamapi.Answer{}, l.plan.do(ctx, func() error {
		ofHost := func(user string) bool { return strings.HasPrefix(user, q.Host+"/") }
		if q.Network == "" {
			n, err := l.byKey(ctx, q)
			if n == nil || err != nil {
				return err
			}
			n.Users = slices.DeleteFunc(n.Users, func(user string) bool { return user == User(q) })
			if slices.ContainsFunc(n.Users, ofHost) { // the host still uses the network through another, successful request
				return l.setRemainingUsers(ctx, *n)
			}
			q.Network = n.id()
		}
		return l.forHost(ctx, q, nil, func(n Network) error {
			if err := l.releaseAll(ctx, n, q.Host); err != nil || !n.Created {
				return err
			}
			return l.leave(ctx, n, ofHost)
		})
	})
}

// releaseAll deletes a host's addresses in a network.
func (l *Ledger) releaseAll(ctx context.Context, n Network, host string) error {
	held, err := l.marked(ctx, n, Mark{Host: host})
	if err != nil {
		return err
	}
	return l.deleteAll(ctx, held)
}

func (l *Ledger) deleteIfEmpty(ctx context.Context, n Network) (bool, error) {
	reserved, err := l.marked(ctx, n, Mark{Gateway: true})
	if err != nil {
		return false, err
	}
	var gateway netip.Addr
	if len(reserved) > 0 {
		gateway = reserved[0].Addr
	}
	if occupied, err := l.system.Occupied(ctx, n, gateway); occupied || err != nil {
		return false, err
	}
	if err := l.deleteAll(ctx, reserved); err != nil {
		return false, err
	}
	return true, l.system.Delete(ctx, n.Ref)
}
