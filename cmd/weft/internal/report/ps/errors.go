package ps

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/listing"
)

// unrepairable has the findings that weft cannot repair in a running container.
var unrepairable = []health.Code{health.AddressConflict, health.ContainerRunsTwice, health.ContainerGaveWay, health.GatewayOutdated, health.LeaseRefused}

// AddErrors gives each container the findings about its endpoints and addresses that weft cannot repair. list is what Merge
// has returned for containers.
func AddErrors(list []Container, containers []listing.Summary, findings []health.Finding) {
	for _, f := range findings {
		if !slices.Contains(unrepairable, f.Code) {
			continue
		}
		for i, c := range containers {
			if isAbout(f, c) {
				f.Subject = c.Name
				list[i].Errors = append(list[i].Errors, f.ForContainer(c.Name).String())
			}
		}
	}
}

func isAbout(f health.Finding, c listing.Summary) bool {
	var ids []string
	for _, n := range c.Networks {
		ids = append(ids, n.Endpoint)
		for _, a := range n.Addrs {
			ids = append(ids, a.String())
		}
	}
	return slices.Contains(ids, f.ID)
}
