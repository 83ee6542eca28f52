package leases

import (
	"context"
	"errors"

	"github.com/weftnet/weft/internal/dhcp"
)

// forgetIfPrefixChanged deletes the saved IPv6 leases if a request's error shows that the LAN has a new prefix, so
// that no container starts with an address to which no reply returns. Without IPv4, containers need them to start at all.
func (b *Table) forgetIfPrefixChanged(ctx context.Context, err error) {
	other, ok := errors.AsType[*dhcp.OtherSubnetError](err)
	if !ok || b.subnet.Addr().Is4() || b.DualStack == nil || !b.DualStack() {
		return
	}
	// A router that is still waiting for its provider offers only unique local addresses.
	if other.Subnet.Addr().IsPrivate() == b.subnet.Addr().IsPrivate() {
		b.forget(ctx, func(savedLease) bool { return true })
	}
}
