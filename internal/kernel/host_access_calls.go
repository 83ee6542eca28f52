package kernel

import (
	"context"
	"errors"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// SetHostAccess makes the neighbor proxy and the redirects of a host sub-interface match x. Without addresses, or if
// the link or its parent is missing, it removes them. The proxy ends with the Kernel; the redirects stay.
func (k *Kernel) SetHostAccess(ctx context.Context, x datapath.HostAccess) error {
	link, err := k.links.Get(x.Link)
	if err == nil && x.Parent != "" {
		_, err = k.links.Index(x.Parent)
	}
	if errors.Is(err, datapath.ErrAbsent) {
		x = datapath.HostAccess{Link: x.Link}
	} else if err != nil {
		return err
	}
	ignored, err := k.sysctl.ARPNeedsSubnet(x.Link)
	if err != nil {
		return err
	}
	if ignored {
		x.OnLink = slices.Concat(x.Own, x.OnLink)
	}
	if !k.WritesPackets() {
		x.OffLink = nil
	}
	return errors.Join(k.neighborProxies.Set(x, link.Index, link.MAC), k.hostRedirects.Set(ctx, x, link.Index, link.MAC))
}

// PruneHostAccess removes the redirects to host sub-interfaces that no longer exist.
func (k *Kernel) PruneHostAccess(ctx context.Context) error {
	return k.hostRedirects.Prune(ctx, k.Present)
}
