package doctor

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
)

// dependsOnWeft reports whether a container uses weft, itself or as a sidecar. The networks of a removed owner are
// unknown, so the rest of the Compose project decides then.
func (f Facts) dependsOnWeft(c engine.Container) bool {
	if owner, found := explain.NamespaceOwner(f.Engine, c); found {
		return f.usesWeft(owner) || f.wasOnRemovedNetwork(owner)
	}
	return c.Project.Name != "" && slices.ContainsFunc(f.Engine.Containers, func(o engine.Container) bool {
		return o.Project.Name == c.Project.Name && f.usesWeft(o)
	})
}

// strandedChain returns the names of the stranded sidecars through which c shares a network, and then its own. If c
// restarted first, it would join the old namespace again.
func (f Facts) strandedChain(c engine.Container) []string {
	names := []string{c.Name}
	for range f.strandedSidecars {
		i := slices.IndexFunc(f.strandedSidecars, c.SharesNetworkOf)
		if i < 0 {
			break
		}
		c = f.strandedSidecars[i]
		names = slices.Insert(names, 0, c.Name)
	}
	return names
}

// checkSidecars reports the running sidecars in a network namespace that its owner has left.
func checkSidecars(f Facts) (list []health.Finding) {
	for _, c := range f.strandedSidecars {
		owner, _ := explain.NamespaceOwner(f.Engine, c)
		finding := health.ContainerCutOff.Of("container "+c.Name, "it shares the network of %s", explain.DescribeLeftOwner(owner)).About(c.ID)
		finding.Follows = "it has no traffic: with --network container:, Docker leaves it in the other's old network namespace"
		finding = finding.RestartingBy(f.restartAdvice(f.strandedChain(c)...))
		finding.Do = explain.AfterOwner(c.Name, owner, finding.Do)
		list = append(list, finding)
	}
	return list
}
