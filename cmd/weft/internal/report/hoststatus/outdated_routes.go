package hoststatus

import (
	"cmp"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/terminal"
)

// outdatedRoutes returns a finding for each container whose default route is still that of an earlier policy.
func (d Host) outdatedRoutes() (findings []health.Finding) {
	codes := map[string]health.Code{status.DNSCloses: health.DNSStillOpen, status.DNSOpens: health.DefaultRouteMissing}
	for _, e := range d.Endpoints {
		code, outdated := codes[e.DNSAfterRestart]
		if e.OutsideClients == status.ClientsMasqueraded {
			code, outdated = health.ClientsMasqueraded, true
		}
		if !outdated {
			continue
		}
		name := container(e, d.Holders())
		finding := code.Of(cmp.Or(name, "endpoint "+terminal.Short(e.ID)), "on network %s", terminal.Short(e.Network))
		findings = append(findings, finding.About(e.ID).ForContainer(name))
	}
	return findings
}
