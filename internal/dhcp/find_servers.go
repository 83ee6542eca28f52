package dhcp

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
)

const maxServers = 16 // the most servers listed for one link, because any device there can forge more

// Servers returns, by link, the DHCPv4 servers that make the client an offer within its Patience. It queries all links
// at once, and accepts none of the offers. A Probe names the link's MAC address from the start, so search without one
// first.
func (c *Client) Servers(ctx context.Context, links []string, s Identity) (map[string][]Server, error) {
	var mu sync.Mutex
	var all sync.WaitGroup
	var errs []error
	found := map[string][]Server{}
	add := func(link string, list []Server, err error) {
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			errs = append(errs, err)
			return
		}
		found[link] = list
	}
	for _, link := range links {
		x, err := c.open(ctx, link, s, netip.Prefix{}, false) // open the socket outside the goroutine: it needs this thread's network namespace
		if err != nil {
			add(link, nil, err)
			continue
		}
		if s.Probe {
			x.senders = x.senders[1:]
		}
		all.Go(func() {
			defer x.close()
			list, err := x.servers()
			add(link, list, err)
		})
	}
	all.Wait()
	return found, errors.Join(errs...)
}

func (x *exchange) servers() ([]Server, error) {
	_, err := x.roundTrip(discover, Lease{}, func(serverReply) (bool, error) {
		return len(x.heard) == maxServers, nil // keep listening for more servers
	})
	if errors.Is(err, ErrSilent) {
		err = nil // the timeout ends the search
	}
	slices.SortFunc(x.heard, func(a, b Server) int { return a.Address.Compare(b.Address) })
	return x.heard, err
}
