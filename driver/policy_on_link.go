package driver

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/policy"
)

// A policy that tells lan from internet depends on the host's on-link IPv6 prefixes, which a router may advertise late,
// and change. They are not stored: each policy table has those that it applies.

// The prefixes are those of the host's addresses and of its routes without a router, from /48 on. Shorter ones, such as
// 2000::/3, lead into a VPN.

// onLinkPrefixesFor returns the host's on-link IPv6 prefixes, or none if no table depends on them.
func (d *Driver) onLinkPrefixesFor(ctx context.Context, tables ...*policy.Table) ([]netip.Prefix, error) {
	if !slices.ContainsFunc(tables, (*policy.Table).DependsOnLink) {
		return nil, nil
	}
	prefixes, err := d.onLinkPrefixes(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the host's IPv6 prefixes for policies: %w", err)
	}
	return policy.PublicPrefixes(prefixes), nil
}

func policyTables(networks []*network) (tables []*policy.Table) {
	for _, n := range networks {
		tables = append(tables, n.table.Load())
	}
	return tables
}

// loadOnLinkPrefixes gives the policy tables of new or loaded networks the host's prefixes, without changing the kernel.
// The networks are not in d.networks yet.
func (d *Driver) loadOnLinkPrefixes(ctx context.Context, networks ...*network) error {
	prefixes, err := d.onLinkPrefixesFor(ctx, policyTables(networks)...)
	if err != nil {
		return err
	}
	for _, n := range networks {
		n.table.Store(n.table.Load().WithOnLink(prefixes, nil))
	}
	return nil
}

// followOnLinkPrefixes updates the policies after the host's prefixes have changed. That is not a repair. No lock is
// held.
func (d *Driver) followOnLinkPrefixes(ctx context.Context) error {
	d.mu.Lock()
	networks := slices.Collect(maps.Values(d.networks))
	d.mu.Unlock()
	prefixes, err := d.onLinkPrefixesFor(ctx, policyTables(networks)...)
	if err != nil {
		return err
	}
	for _, n := range networks {
		if t := n.table.Load(); t.DependsOnLink() && !slices.Equal(t.OnLink(), prefixes) {
			err = join(err, d.applyOnLinkPrefixes(ctx, n))
		}
	}
	return err
}

// applyOnLinkPrefixes updates the policy of one network. It reads the prefixes again, because a change of policy may
// have applied later ones before the network was locked. No lock is held.
func (d *Driver) applyOnLinkPrefixes(ctx context.Context, n *network) error {
	if !d.lockNetwork(n, &n.mu) {
		return nil
	}
	defer n.mu.Unlock()
	t := n.table.Load()
	prefixes, err := d.onLinkPrefixesFor(ctx, t)
	if err != nil {
		return err
	}
	if err := d.replacePolicyTableLocked(ctx, n, t, t.WithOnLink(prefixes, d.containers(n))); err != nil {
		return err
	}
	d.log.WithField("network", n.id).Infof("the host's public on-link IPv6 prefixes are now %v: updated the policy", prefixes)
	return nil
}
