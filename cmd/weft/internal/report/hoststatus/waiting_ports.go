package hoststatus

import (
	"cmp"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/terminal"
)

// waitingPorts returns a finding for each endpoint with ports at an address that the host does not have.
func (d Host) waitingPorts() (findings []health.Finding) {
	for _, e := range d.Endpoints {
		var waiting []string
		for _, p := range e.Ports {
			if p.Waiting {
				waiting = append(waiting, Port(p))
			}
		}
		if len(waiting) > 0 {
			subject := cmp.Or(e.Container, "endpoint "+terminal.Short(e.ID))
			findings = append(findings, health.PortWaiting.Of(subject, "%s", strings.Join(waiting, ", ")).About(e.ID))
		}
	}
	return findings
}
