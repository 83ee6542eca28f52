package dhcp

import (
	"context"
	"time"

	"github.com/weftnet/weft/internal/supervise"
)

// offerOver is how long udhcpd, whose clock counts whole seconds, keeps a released offer.
const offerOver = 1100 * time.Millisecond

// TurnDown returns an offer to the server, and waits until another client can get the address: 1.1 s over IPv4. Over
// IPv6, it sends nothing and returns at once.
//
// udhcpd reserves an offer for the MAC address of its client, as it does a lease. During its offer_time (60 s), nobody
// else gets the address. A client that requests the address is offered another one, which is reserved in turn, and even
// later neither client is offered anything else. A released offer expires in the next second, and the first client that
// requests the address gets it. Servers that do not reserve offers have nothing to release.
func (c *Client) TurnDown(ctx context.Context, link string, s Identity, offer Lease) error {
	if !offer.Address.Addr().Is4() {
		return nil
	}
	if err := c.Release(ctx, link, s, offer); err != nil {
		return err
	}
	return c.AwaitRelease(ctx)
}

// AwaitRelease waits until a server can give an IPv4 address that was just released to another client.
func (*Client) AwaitRelease(ctx context.Context) error {
	if !supervise.Sleep(ctx, offerOver) {
		return ctx.Err()
	}
	return nil
}
