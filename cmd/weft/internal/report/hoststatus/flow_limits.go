package hoststatus

import (
	"cmp"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/terminal"
)

// reachedFlowLimits returns a finding for each container that has lost replies to a policy's limit of new flows.
func (d Host) reachedFlowLimits() (findings []health.Finding) {
	for _, e := range d.Endpoints {
		if e.UnrecordedFlows > 0 {
			subject := cmp.Or(container(e, d.Holders()), "endpoint "+terminal.Short(e.ID))
			findings = append(findings, health.FlowLimitReached.Of(subject, "%d requests were not recorded", e.UnrecordedFlows).About(e.ID))
		}
	}
	return findings
}
