package doctor

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// restartAdvice says how to restart containers. Each is followed by those that share its network namespace, which would
// stay in the old one.
func (f Facts) restartAdvice(names ...string) remedy.Advice {
	var list []remedy.Container
	for _, name := range names {
		for _, member := range f.restartOrder(name) {
			c := remedy.Container{Name: member, AutoRemove: f.autoRemove[member], Uninspected: f.isUninspected(member)}
			list = slices.DeleteFunc(list, func(earlier remedy.Container) bool { return earlier == c })
			list = append(list, c)
		}
	}
	return remedy.RestartAll(list...)
}

// isUninspected reports whether a container runs, and doctor could not find out whether it has --rm.
func (f Facts) isUninspected(name string) bool {
	if _, known := f.autoRemove[name]; known || f.Engine == nil {
		return false
	}
	return slices.ContainsFunc(f.Engine.Containers, func(o engine.Container) bool { return o.Name == name && explain.HasProcess(o) })
}

// restartOrder returns a container's name, and then those of its running sidecars. It omits these if no docker restart
// will name the container itself.
func (f Facts) restartOrder(name string) []string {
	names := []string{name}
	if f.Engine == nil || remedy.IsTask(name) {
		return names
	}
	for _, c := range slices.Backward(f.Engine.Containers) { // The oldest is last, and a sidecar may have a sidecar.
		if owner, found := explain.NamespaceOwner(f.Engine, c); found && explain.IsSidecar(c) && owner.Name == name && c.State.Status == "running" {
			names = append(names, c.Name)
		}
	}
	return names
}

func containerNames(containers []engine.Container) (names []string) {
	for _, c := range containers {
		names = append(names, c.Name)
	}
	return names
}
