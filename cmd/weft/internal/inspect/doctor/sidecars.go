package doctor

import (
	"context"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/health"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// isSidecar reports whether a container was created with --network container:OTHER.
func isSidecar(c engine.Container) bool {
	return strings.HasPrefix(c.HostConfig.NetworkMode, "container:")
}

// namespaceOwner returns the container whose networks c uses, which is c itself unless it is a sidecar.
func (f Facts) namespaceOwner(c engine.Container) (owner engine.Container, found bool) {
	for range f.Engine.Containers { // Renamed containers can refer to each other in a circle.
		if !isSidecar(c) {
			return c, true
		}
		i := slices.IndexFunc(f.Engine.Containers, c.SharesNetworkOf)
		if i < 0 {
			break
		}
		c = f.Engine.Containers[i]
	}
	return owner, false
}

// dependsOnWeft reports whether a container uses weft, itself or as a sidecar. The networks of a removed owner are
// unknown, so the rest of the Compose project decides then.
func (f Facts) dependsOnWeft(c engine.Container) bool {
	if owner, found := f.namespaceOwner(c); found {
		return f.usesWeft(owner)
	}
	return c.Project.Name != "" && slices.ContainsFunc(f.Engine.Containers, func(o engine.Container) bool {
		return o.Project.Name == c.Project.Name && f.usesWeft(o)
	})
}

// afterOwner returns the advice for a sidecar, which can start only while the owner of its namespace runs.
func (f Facts) afterOwner(sidecar engine.Container, advice string) string {
	owner, found := f.namespaceOwner(sidecar)
	switch {
	case hasProcess(owner):
		return advice
	case !found || remedy.IsTask(owner.Name):
		return "create " + sidecar.Name + " again, with the network of a container that runs"
	}
	return "once " + owner.Name + " runs: " + advice
}

func hasProcess(c engine.Container) bool {
	return c.State.Status == "running" || c.State.Status == "paused"
}

// isStranded reports whether a running sidecar is in a network namespace that its owner has left.
//
// Upstream: seen on Docker 29.6.
func (f Facts) isStranded(ctx context.Context, sidecar engine.Container) (bool, error) {
	owner, _ := f.namespaceOwner(sidecar)
	if !hasProcess(owner) {
		return true, nil
	}
	pid, err := f.Engine.Process(ctx, owner.ID)
	if err != nil {
		return false, err
	}
	return explain.InOtherNamespaces(sidecar.State.Pid, pid)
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
		cause := "a container that was removed"
		if owner, found := f.namespaceOwner(c); hasProcess(owner) {
			cause = owner.Name + ", which has restarted since"
		} else if found {
			cause = owner.Name + ", which does not run"
		}
		finding := health.ContainerCutOff.Of("container "+c.Name, "it shares the network of %s", cause).About(c.ID)
		finding.Follows = "it has no traffic: with --network container:, Docker leaves it in the other's old network namespace"
		finding = finding.RestartingBy(f.restartAdvice(f.strandedChain(c)...))
		finding.Do = f.afterOwner(c, finding.Do)
		list = append(list, finding)
	}
	return list
}
