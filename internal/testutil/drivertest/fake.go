// Package drivertest has a fake network driver, for tests that run the IPAM without the real one.
package drivertest

import (
	"context"
	"net/netip"
)

// Answers has a function for each method of [Driver], which a test may replace. All tenants get the same answers.
type Answers struct {
	NetworksWith       func(netip.Prefix) []string
	Auxiliary          func(netip.Prefix) map[netip.Addr]bool
	Gateways           func(netip.Prefix) map[netip.Addr]bool
	OnlyOverlays       func(netip.Prefix) bool
	Used               func(netip.Prefix) (func(netip.Addr) string, bool)
	Holds              func(context.Context, netip.Prefix, netip.Addr) bool
	Lost               func(netip.Prefix) map[netip.Addr]bool
	Elsewhere          func(netip.Prefix) func(netip.Addr) (string, bool)
	CheckFree          func(context.Context, netip.Prefix, netip.Addr) error
	LinksWith          func(netip.Prefix) []string
	LinkToLAN          func(context.Context, string, netip.Addr) string
	PoolUsers          func(netip.Prefix) int
	AcceptsPlaceholder func(netip.Prefix) bool
	SetLabels          func(context.Context, netip.Prefix, netip.Addr, string, map[string]string) error
	OwnershipChanged   func()
}

// NoNetworks returns the answers of a driver without networks, as if another driver had all pools.
func NoNetworks() *Answers {
	return &Answers{
		NetworksWith:       func(netip.Prefix) []string { return nil },
		Auxiliary:          func(netip.Prefix) map[netip.Addr]bool { return nil },
		Gateways:           func(netip.Prefix) map[netip.Addr]bool { return nil },
		OnlyOverlays:       func(netip.Prefix) bool { return false },
		Used:               func(netip.Prefix) (func(netip.Addr) string, bool) { return nil, false },
		Holds:              func(context.Context, netip.Prefix, netip.Addr) bool { return false },
		Lost:               func(netip.Prefix) map[netip.Addr]bool { return nil },
		Elsewhere:          func(netip.Prefix) func(netip.Addr) (string, bool) { return nil },
		CheckFree:          func(context.Context, netip.Prefix, netip.Addr) error { return nil },
		LinksWith:          func(netip.Prefix) []string { return nil },
		LinkToLAN:          func(_ context.Context, link string, _ netip.Addr) string { return link },
		PoolUsers:          func(netip.Prefix) int { return 0 },
		AcceptsPlaceholder: func(netip.Prefix) bool { return false },
		SetLabels:          func(context.Context, netip.Prefix, netip.Addr, string, map[string]string) error { return nil },
		OwnershipChanged:   func() {},
	}
}

// Driver is a network driver as the IPAM sees it.
type Driver struct{ answers *Answers }

// New returns a driver that reads the answers at each call.
func New(answers *Answers) Driver { return Driver{answers} }

// NetworksWith calls the function of that name in [Answers].
func (d Driver) NetworksWith(_ string, subnet netip.Prefix) []string {
	return d.answers.NetworksWith(subnet)
}

// Auxiliary calls the function of that name in [Answers].
func (d Driver) Auxiliary(_ string, subnet netip.Prefix) map[netip.Addr]bool {
	return d.answers.Auxiliary(subnet)
}

// Gateways calls the function of that name in [Answers].
func (d Driver) Gateways(_ string, subnet netip.Prefix) map[netip.Addr]bool {
	return d.answers.Gateways(subnet)
}

// OnlyOverlays calls the function of that name in [Answers].
func (d Driver) OnlyOverlays(_ string, subnet netip.Prefix) bool {
	return d.answers.OnlyOverlays(subnet)
}

// Used calls the function of that name in [Answers].
func (d Driver) Used(_ string, subnet netip.Prefix) (func(netip.Addr) string, bool) {
	return d.answers.Used(subnet)
}

// Holds calls the function of that name in [Answers].
func (d Driver) Holds(ctx context.Context, _ string, subnet netip.Prefix, a netip.Addr) bool {
	return d.answers.Holds(ctx, subnet, a)
}

// Lost calls the function of that name in [Answers].
func (d Driver) Lost(_ string, subnet netip.Prefix) map[netip.Addr]bool {
	return d.answers.Lost(subnet)
}

// Elsewhere calls the function of that name in [Answers].
func (d Driver) Elsewhere(_ string, subnet netip.Prefix) func(netip.Addr) (string, bool) {
	return d.answers.Elsewhere(subnet)
}

// CheckFree calls the function of that name in [Answers].
func (d Driver) CheckFree(ctx context.Context, _ string, subnet netip.Prefix, a netip.Addr) error {
	return d.answers.CheckFree(ctx, subnet, a)
}

// LinksWith calls the function of that name in [Answers].
func (d Driver) LinksWith(_ string, subnet netip.Prefix) []string {
	return d.answers.LinksWith(subnet)
}

// LinkToLAN calls the function of that name in [Answers].
func (d Driver) LinkToLAN(ctx context.Context, link string, in netip.Addr) string {
	return d.answers.LinkToLAN(ctx, link, in)
}

// PoolUsers calls the function of that name in [Answers].
func (d Driver) PoolUsers(_ string, subnet netip.Prefix) int {
	return d.answers.PoolUsers(subnet)
}

// AcceptsPlaceholder calls the function of that name in [Answers].
func (d Driver) AcceptsPlaceholder(subnet netip.Prefix) bool {
	return d.answers.AcceptsPlaceholder(subnet)
}

// SetLabels calls the function of that name in [Answers].
func (d Driver) SetLabels(ctx context.Context, subnet netip.Prefix, a netip.Addr, endpointID string, labels map[string]string) error {
	return d.answers.SetLabels(ctx, subnet, a, endpointID, labels)
}

// OwnershipChanged calls the function of that name in [Answers].
func (d Driver) OwnershipChanged() {
	d.answers.OwnershipChanged()
}
