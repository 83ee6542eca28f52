package leases

import (
	"context"
	"errors"

	"github.com/weftnet/weft/internal/dhcp"
)

// forgetIfPrefixChanged deletes the saved IPv6 leases if a request's error shows that the LAN has a new prefix, so
// that no container starts with an address to which no reply returns. Without IPv4, containers need them to start at all.
func (t *Table) forgetIfPrefixChanged(ctx context.Context, err error) {
	other, ok := errors.AsType[*dhcp.OtherSubnetError](err)
	if !ok || t.subnet.Addr().Is4() || t.DualStack == nil || !t.DualStack() {
		return
	}
	// A router that is still waiting for its provider offers only unique local addresses.
	if other.Subnet.Addr().IsPrivate() == t.subnet.Addr().IsPrivate() {
		t.forget(ctx, func(savedLease) bool { return true })
	}
}
