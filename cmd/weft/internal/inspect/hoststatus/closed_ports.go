package hoststatus

import (
	"cmp"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/health"
	"github.com/weftnet/weft/internal/terminal"
)

// closedPorts returns a finding for each container whose published ports a disconnect has closed.
func (d Host) closedPorts() (findings []health.Finding) {
	for _, e := range d.Endpoints {
		if len(e.ClosedPorts) == 0 {
			continue
		}
		name := container(e, d.Holders())
		subject := cmp.Or(name, "endpoint "+terminal.Short(e.ID))
		finding := health.PortLost.Of(subject, "%s", strings.Join(e.ClosedPorts, ", ")).About(e.ID)
		if name != "" {
			finding = finding.Doing("docker restart %s", name)
		}
		findings = append(findings, finding)
	}
	return findings
}
