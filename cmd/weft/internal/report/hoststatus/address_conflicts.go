package hoststatus

import (
	"cmp"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/terminal"
)

// addressConflicts returns a finding for each address that a container shares with a device on the LAN, or with its copy.
func (d Host) addressConflicts() (findings []health.Finding) {
	for _, e := range d.Endpoints {
		for _, c := range e.Conflicts {
			name := container(e, d.Holders())
			subject := cmp.Or(name, "endpoint "+terminal.Short(e.ID))
			findings = append(findings, conflictFinding(subject, c).About(e.ID).ForContainer(name))
		}
	}
	return findings
}

func conflictFinding(subject string, c status.Conflict) health.Finding {
	host := "another host"
	if c.Host != (datapath.MAC{}) {
		host = "the host with the MAC address " + c.Host.String()
	}
	switch {
	case c.GaveWay:
		return health.ContainerGaveWay.Of(subject, "it started without a carrier, and %s has %s", host, c.Address)
	case c.Copy:
		return health.ContainerRunsTwice.Of(subject, "%s has %s too", host, c.Address)
	}
	return health.AddressConflict.Of(subject, "%s has answered for %s", c.MAC, c.Address)
}
