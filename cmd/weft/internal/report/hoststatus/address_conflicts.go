package hoststatus

import (
	"cmp"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/terminal"
)

// addressConflicts returns a finding for each address that a container shares with a device on the LAN.
func (d Host) addressConflicts() (findings []health.Finding) {
	for _, e := range d.Endpoints {
		for _, c := range e.Conflicts {
			name := container(e, d.Holders())
			subject := cmp.Or(name, "endpoint "+terminal.Short(e.ID))
			finding := health.AddressConflict.Of(subject, "%s has answered for %s", c.MAC, c.Address).About(e.ID)
			findings = append(findings, finding.ForContainer(name))
		}
	}
	return findings
}
