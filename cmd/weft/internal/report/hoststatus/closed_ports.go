package hoststatus

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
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
		findings = append(findings, finding.ForContainer(name))
	}
	return findings
}

// missingGroups returns a finding for each container that has returned without its option group.
func (d Host) missingGroups() (findings []health.Finding) {
	for _, e := range d.Endpoints {
		if len(e.FormerGroups) == 0 {
			continue
		}
		subject := cmp.Or(container(e, d.Holders()), "endpoint "+terminal.Short(e.ID))
		groups := strings.Join(e.FormerGroups, ",")
		finding := health.GroupMissing.Of(subject, "only the deny rules of %s apply on network %s", groups, terminal.Short(e.Network))
		finding.Do = strings.Replace(finding.Do, "group=NAME", "group="+groups, 1)
		findings = append(findings, finding.About(e.ID))
	}
	return findings
}

// blockedPorts returns a finding for each container with ports of `weft publish` that stay closed.
func (d Host) blockedPorts() (findings []health.Finding) {
	for _, e := range d.Endpoints {
		if len(e.BlockedPorts) == 0 {
			continue
		}
		name := container(e, d.Holders())
		subject := cmp.Or(name, "endpoint "+terminal.Short(e.ID))
		ports := strings.Join(each(e.BlockedPorts, func(p status.BlockedPort) string { return p.Port }), " ")
		reasons := slices.Compact(each(e.BlockedPorts, func(p status.BlockedPort) string { return p.Reason }))
		finding := health.PortBlocked.Of(subject, "%s: %s", ports, strings.Join(reasons, "; ")).About(e.ID)
		finding.Do = strings.ReplaceAll(finding.Do, "CONTAINER PORT", cmp.Or(name, "CONTAINER")+" "+ports)
		findings = append(findings, finding)
	}
	return findings
}
