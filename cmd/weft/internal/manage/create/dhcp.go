package create

import (
	"context"
	"fmt"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/progress"
)

// ProbeDHCP asks the DHCP servers on a link for an offer, and takes no lease. It needs root. ownMACs means that
// containers will have their own MAC addresses, and so get leases behind DHCP snooping too.
func ProbeDHCP(ctx context.Context, link string, ownMACs bool) error {
	defer progress.Begin(ctx, "asking for a DHCP server on %s", link).End()
	// The identity is fixed, so that repeated probes hold at most one of the server's addresses.
	identity := dhcp.Identity{MAC: [6]byte{0x02, 'w', 'e', 'f', 't', 0}, ByMAC: true, DUID: dhcp.DUID([16]byte{}), Probe: ownMACs}
	var client dhcp.Client
	_, err := client.Offer(ctx, link, identity, false)
	return err
}

// probeThroughPlugin replaces ProbeDHCP for a user who may only call Docker. It creates the network without a subnet,
// for which the plugin needs an offer, and removes it again.
func (c Command) probeThroughPlugin(n network) steps.Step {
	return steps.Check(func(ctx context.Context) error {
		switch err := c.createStep(n.withoutSubnet()).Do(ctx); {
		case err == nil:
			return c.Docker("network", "rm", n.name).Do(ctx)
		case isDHCPSilence(err):
			return err
		}
		return nil // Any other error recurs with the real network, unless the subnet mends it.
	})
}

// isDHCPSilence compares text, because the plugin's errors arrive through Docker's client.
func isDHCPSilence(err error) bool { return strings.Contains(err.Error(), dhcp.ErrSilent.Error()) }

// adviseRange replaces the error that no DHCP server answered.
func (l lan) adviseRange(n network, err error) error {
	if !isDHCPSilence(err) {
		return err
	}
	return fmt.Errorf("%w on %s; give the containers addresses that no device uses, as in --range %s", dhcp.ErrSilent, l.Name, l.exampleRange(n))
}
