package doctor

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// checkDisplacedContainers finds stopped containers whose address has become the fixed address of another.
func checkDisplacedContainers(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	for _, p := range f.Plugins {
		for _, d := range p.DisplacedNames {
			at := slices.IndexFunc(f.Engine.Containers, func(c engine.Container) bool { return c.Name == d.Name && c.State.Status != "running" })
			if at < 0 || remedy.IsTask(d.Name) {
				continue
			}
			c := f.Engine.Containers[at]
			finding := health.AddressDisplaced.Of("container "+c.Name, "%s went to %s", d.Address, d.By).About(c.ID)
			finding = finding.Doing("docker start %s; or, to delete it with its files outside of volumes: docker rm %[1]s", c.Name)
			if requestsAddress(c, d.Address) {
				finding.Follows = "it has that address as --ip, and cannot start while the other has it"
				finding = finding.Doing("create %s again with another address, or remove it", c.Name)
			}
			list = append(list, finding)
		}
	}
	return list
}

// requestsAddress reports whether a container has an address as --ip or --ip6.
func requestsAddress(c engine.Container, a netip.Addr) bool {
	return slices.ContainsFunc(c.Endpoints, func(e engine.Endpoint) bool {
		return e.IPAMConfig.Has(a)
	})
}
