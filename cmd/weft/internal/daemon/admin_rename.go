package daemon

import (
	"context"
	"fmt"
	"strings"

	"github.com/weftnet/weft/internal/remedy"
)

// rename handles `weft address rename`. The IPAM comes first, because it checks the names and may refuse.
func (p *components) rename(ctx context.Context, from, to string) (string, error) {
	addresses := p.ipam.AddressesOf(from)
	needsRestart, err := p.ipam.Rename(ctx, from, to)
	if err != nil {
		return "", err
	}
	ports := p.driver.PortsOf(from)
	if err := p.driver.RenamePorts(ctx, from, to); err != nil {
		return "", fmt.Errorf("hand the ports of %s to %s: %w; repeat the command", from, to, err)
	}
	var lines []string
	for _, a := range addresses {
		lines = append(lines, fmt.Sprintf("address %s is kept for %s", a, to))
	}
	for _, port := range ports {
		lines = append(lines, fmt.Sprintf("port %s is remembered for the next start of %s", port, to))
	}
	if needsRestart {
		lines = append(lines, fmt.Sprintf("%s still runs as it started; %s", to, remedy.Restart(to).Text("type: ")))
	}
	if len(lines) > 0 {
		return strings.Join(lines, "\n"), nil
	}
	if len(p.ipam.AddressesOf(to)) == 0 && len(p.driver.PortsOf(to)) == 0 {
		return "", fmt.Errorf("name %s: has no address and no port on this host; `weft status pools` lists the names", from)
	}
	return fmt.Sprintf("no address and no port is left under the name %s; `weft status pools` lists the names", from), nil
}
