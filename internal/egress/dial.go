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

// connect connects to an allowed name, at the address that the client chose if it is one of the name's. See lookup for ctx.
func (n *network) connect(ctx context.Context, from netip.Addr, name string, port uint16, wish netip.Addr) (*net.TCPConn, error) {
	a, err := n.lookup(ctx, name, from)
	if err != nil {
		return nil, err
	}
	known := func(x netip.Addr) bool { return !a.known[x].IsZero() }
	list := slices.DeleteFunc(slices.Clone(a.list), func(x netip.Addr) bool { return !known(x) })
	slices.SortStableFunc(list, func(a, b netip.Addr) int { return rank(a, wish) - rank(b, wish) })
	if known(wish) && !slices.Contains(list, wish) {
		list = slices.Insert(list, 0, wish)
	}
	if len(list) == 0 {
		n.refuse(from, fmt.Sprintf("%s:%d", name, port), "leads to no address that is allowed there")
		return nil, fmt.Errorf("%s has no address that containers may reach", name)
	}
	return n.dial(ctx, port, list...)
}

// rank sorts the address that the client chose first, then those of its family.
func rank(a, wish netip.Addr) int {
	switch {
	case a == wish:
		return 0
	case a.Is4() == wish.Is4():
		return 1
	}
	return 2
}

// dial connects to the first address that answers (RFC 8305): both families by turns, and each without waiting for those
// before it. Those that another one overtook lately come last.
func (n *network) dial(ctx context.Context, port uint16, list ...netip.Addr) (*net.TCPConn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	list = n.inTurn(list)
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
			next.Reset(dialNext)
		case r := <-results:
			if r.err == nil {
				n.overtake(list[r.at], list[:r.at])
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

// inTurn returns the addresses with the families by turns, and those that were slow lately behind the others.
func (n *network) inTurn(list []netip.Addr) []netip.Addr {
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

// overtake notes that an address answered before others that were asked earlier.
func (n *network) overtake(first netip.Addr, others []netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.slow, first)
	if len(n.slow) >= mostNames {
		clear(n.slow) // they are found out again
	}
	for _, a := range others {
		n.slow[a] = time.Now().Add(stays)
	}
}

// routed reports whether the host has a route to an address. It sends nothing.
func routed(ctx context.Context, a netip.Addr) bool {
	c, err := new(net.Dialer).DialContext(ctx, "udp", netip.AddrPortFrom(a, allowlist.HTTPS).String())
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}
