package create

import (
	"context"
	"fmt"
	"strings"

	"github.com/weftnet/weft/internal/dhcp"
)

// ProbeDHCP asks the DHCP servers on a link for an offer, and takes no lease. It needs root. ownMACs means that
// containers will have their own MAC addresses, and so get leases behind DHCP snooping too.
func ProbeDHCP(ctx context.Context, link string, ownMACs bool) error {
	// The identity is fixed, so that repeated probes hold at most one of the server's addresses.
	identity := dhcp.Identity{MAC: [6]byte{0x02, 'w', 'e', 'f', 't', 0}, ByMAC: true, DUID: dhcp.DUID([16]byte{}), Probe: ownMACs}
	var client dhcp.Client
	_, err := client.Offer(ctx, link, identity, false)
	return err
}

// adviseRange replaces the error that no DHCP server answered. It compares text, because the plugin's errors arrive
// through Docker's client.
func (l lan) adviseRange(n network, err error) error {
	if !strings.Contains(err.Error(), dhcp.ErrSilent.Error()) {
		return err
	}
	return fmt.Errorf("%w on %s; give the containers addresses that no device uses, as in --range %s", dhcp.ErrSilent, l.Name, l.exampleRange(n))
}
