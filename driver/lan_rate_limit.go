package driver

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/internal/datapath"
)

// pacedLAN probes and announces addresses at a rate that switches tolerate. Each frame waits for its turn.
type pacedLAN interface {
	ProbeOnLAN(ctx context.Context, p datapath.Probe) (holder datapath.MAC, taken bool, err error)
	StartingOnLAN(a netip.Addr, s datapath.Start) (announceNow bool)
	AnnounceOnLAN(ctx context.Context, x datapath.Announcement) error
	CarrierChanges(link string) int
}
