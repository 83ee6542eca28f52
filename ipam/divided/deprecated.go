package divided

import (
	"context"
	"net/netip"
)

// MoreOfGeneratedNames obtains one address, inside sub if that is valid. It may be bound to a generated name.
//
// Deprecated: Use More, which includes such addresses.
func (l *Ledger) MoreOfGeneratedNames(ctx context.Context, sub netip.Prefix) error {
	return l.obtain(ctx, request{Sub: sub, Most: 1, Generated: true})
}
