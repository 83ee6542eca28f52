package nft

import (
	"context"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// SetMDNSFiltered says whether the parent of a host sub-interface drops that link's mDNS responses. Only then does the
// firewall let the host send them by multicast.
func (f *Firewall) SetMDNSFiltered(ctx context.Context, link string, filtered bool) error {
	return f.setElement(ctx, datapath.Element{Set: ruleset.SetMDNSFiltered, Link: link}, filtered)
}

// MDNSFiltered returns the links for which SetMDNSFiltered was last called with true. It does not read the kernel.
func (f *Firewall) MDNSFiltered() (links []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for e := range f.have {
		if e.Set == ruleset.SetMDNSFiltered {
			links = append(links, e.Link)
		}
	}
	return links
}
