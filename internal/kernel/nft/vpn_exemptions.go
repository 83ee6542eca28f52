package nft

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// Prefixes returns the Net of each element of a set, sorted. It does not read the kernel.
func (f *Firewall) Prefixes(set datapath.Set) []netip.Prefix {
	f.mu.Lock()
	defer f.mu.Unlock()
	var list []netip.Prefix
	for e := range f.have {
		if e.Set == set {
			list = append(list, e.Net)
		}
	}
	return datapath.SortedPrefixes(list)
}

// ProxiedUDPPorts returns the first and last port of each range of UDP ports in SetProxied.
func (f *Firewall) ProxiedUDPPorts() (ranges [][2]uint16) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for e := range f.have {
		if e.Set == datapath.SetProxied && e.Proto == datapath.UDP {
			ranges = append(ranges, [2]uint16{e.Port, e.Port + e.More})
		}
	}
	return ranges
}

// SetExempt sets the containers' prefixes whose replies may bypass other programs' policy routing.
func (f *Firewall) SetExempt(ctx context.Context, prefixes []netip.Prefix) error {
	return f.replacePrefixes(ctx, ruleset.SetExempt, prefixes)
}
