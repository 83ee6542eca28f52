package kernel

import (
	"context"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// Exchange adds elements to the firewall and removes others in one transaction, so that no packet sees half of the
// change. Elements in both lists stay. The proxies then check their clients against the policies again.
func (k *Kernel) Exchange(ctx context.Context, add, remove []datapath.Element) error {
	if err := k.firewall.Exchange(ctx, add, remove); err != nil {
		return err
	}
	k.sockets.Recheck()
	return nil
}

// admits returns the policy check for the proxies of published ports; see [ports.Config].
func (k *Kernel) admits(policy func(netip.Addr, datapath.Proto, netip.AddrPort) bool) func(netip.Addr, datapath.Proto, netip.AddrPort) (own, ok bool) {
	return func(client netip.Addr, proto datapath.Proto, to netip.AddrPort) (own, ok bool) {
		routes, err := k.links.RouteTo(client) // never fails for an address of the host
		own = client.IsLoopback() || err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
		return own, own || policy == nil || policy(client, proto, to)
	}
}
