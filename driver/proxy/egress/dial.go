package egress

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/allowlist"
)

// connect connects to an allowed name, preferring the original destination if it is an address of that name. ctx must
// be the network's context, as for lookup.
func (n *network) connect(ctx context.Context, from netip.Addr, name string, port uint16, origDst netip.Addr) (*net.TCPConn, error) {
	a, err := n.lookup(ctx, name, from)
	if err != nil {
		return nil, err
	}
	known := func(x netip.Addr) bool { return !a.known[x].IsZero() }
	list := slices.DeleteFunc(slices.Clone(a.list), func(x netip.Addr) bool { return !known(x) })
	slices.SortStableFunc(list, func(a, b netip.Addr) int { return rank(a, origDst) - rank(b, origDst) })
	if known(origDst) && !slices.Contains(list, origDst) {
		list = slices.Insert(list, 0, origDst)
	}
	if len(list) == 0 {
		n.refuse(from, fmt.Sprintf("%s:%d", name, port), "leads to no address that is allowed there")
		return nil, fmt.Errorf("%s has no address that containers may reach", name)
	}
	return n.dial(ctx, port, list...)
}

// rank orders the original destination first, then the other addresses of its family.
func rank(a, origDst netip.Addr) int {
	switch {
	case a == origDst:
		return 0
	case a.Is4() == origDst.Is4():
		return 1
	}
	return 2
}

// dial connects to the first address that accepts (Happy Eyeballs, RFC 8305). It alternates between the IP families,
// and starts each attempt without waiting for earlier ones to fail. Recently slow addresses come last.
func (n *network) dial(ctx context.Context, port uint16, list ...netip.Addr) (*net.TCPConn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	list = n.dialOrder(list)
	type result struct {
		net.Conn
		at  int
		err error
	}
	results := make(chan result)
	next := time.NewTimer(0)
	defer next.Stop()
	var errs []error
	for begun := 0; len(errs) < len(list); {
		select {
		case <-next.C:
			if begun == len(list) {
				continue
			}
			go func(at int) {
				c, err := new(net.Dialer).DialContext(ctx, "tcp", netip.AddrPortFrom(list[at], port).String())
				select {
				case results <- result{c, at, err}:
				case <-ctx.Done():
					if err == nil {
						_ = c.Close()
					}
				}
			}(begun)
			begun++
			next.Reset(dialStagger)
		case r := <-results:
			if r.err == nil {
				n.markSlow(list[r.at], list[:r.at])
				return r.Conn.(*net.TCPConn), nil
			}
			errs = append(errs, r.err)
			next.Reset(0)
		case <-ctx.Done():
			return nil, errors.Join(append(errs, ctx.Err())...)
		}
	}
	return nil, errors.Join(errs...)
}

// dialOrder returns the addresses with alternating families, and the recently slow ones last.
func (n *network) dialOrder(list []netip.Addr) []netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	turn, seen := map[netip.Addr]int{}, map[bool]int{}
	for _, a := range list {
		turn[a] = 2 * seen[a.Is4()]
		if a.Is4() != list[0].Is4() {
			turn[a]++
		}
		if time.Now().Before(n.slow[a]) {
			turn[a] += 2 * len(list)
		}
		seen[a.Is4()]++
	}
	return slices.SortedStableFunc(slices.Values(list), func(a, b netip.Addr) int { return turn[a] - turn[b] })
}

// markSlow marks the addresses in others as slow: they were dialed before the address first, which still connected
// sooner.
func (n *network) markSlow(first netip.Addr, others []netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.slow, first)
	if len(n.slow) >= maxNames {
		clear(n.slow) // later dials refill the map
	}
	for _, a := range others {
		n.slow[a] = time.Now().Add(addrGrace)
	}
}

// hasRoute reports whether the host has a route to an address. It sends nothing.
func hasRoute(ctx context.Context, a netip.Addr) bool {
	c, err := new(net.Dialer).DialContext(ctx, "udp", netip.AddrPortFrom(a, allowlist.HTTPS).String())
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}
