package explain

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// IsSidecar reports whether a container was created with --network container:OTHER.
func IsSidecar(c engine.Container) bool {
	return strings.HasPrefix(c.HostConfig.NetworkMode, "container:")
}

// HasProcess reports whether a container runs or is paused.
func HasProcess(c engine.Container) bool {
	return c.State.Status == "running" || c.State.Status == "paused"
}

// NamespaceOwner returns the container whose networks c uses, which is c itself unless it is a sidecar.
func NamespaceOwner(e *engine.Engine, c engine.Container) (owner engine.Container, found bool) {
	for range e.Containers { // Renamed containers can refer to each other in a circle.
		if !IsSidecar(c) {
			return c, true
		}
		i := slices.IndexFunc(e.Containers, c.SharesNetworkOf)
		if i < 0 {
			break
		}
		c = e.Containers[i]
	}
	return owner, false
}

// AfterOwner returns the advice for a sidecar, which can start only while the owner of its namespace runs. owner is the
// zero value if it was removed.
func AfterOwner(sidecar string, owner engine.Container, advice string) string {
	switch {
	case HasProcess(owner):
		return advice
	case owner.Name == "" || remedy.IsTask(owner.Name):
		return "create " + sidecar + " again, with the network of a container that runs, because it cannot start any more; first " + compose.SaveFiles
	}
	return "once " + owner.Name + " runs: " + advice
}

// DescribeLeftOwner names the owner of a stranded sidecar's namespace, and says how it has left that.
func DescribeLeftOwner(owner engine.Container) string {
	switch {
	case HasProcess(owner):
		return owner.Name + ", which has restarted since"
	case owner.Name != "":
		return owner.Name + ", which does not run"
	}
	return "a container that was removed"
}

// IsStranded reports whether a running, inspected sidecar is in a network namespace that its owner has left.
//
// Upstream: seen on Docker 29.6.
func IsStranded(ctx context.Context, e *engine.Engine, sidecar engine.Container) (bool, error) {
	owner, _ := NamespaceOwner(e, sidecar)
	if !HasProcess(owner) {
		return true, nil
	}
	pid, err := e.Process(ctx, owner.ID)
	if err != nil {
		return false, err
	}
	return inOtherNamespaces(sidecar.State.Pid, pid)
}

// strandedCause returns the cause for a container in a network namespace that its owner has left, or else nil. The
// remedy also restarts the stranded sidecars between the two, or it would join the old namespace again.
func strandedCause(ctx context.Context, e *engine.Engine, c engine.Container) *cause {
	var chain []remedy.Container
	link := c
	for range e.Containers {
		if !IsSidecar(link) {
			break
		}
		details, err := e.Inspect(ctx, link.ID)
		if err != nil {
			break
		}
		if stranded, _ := IsStranded(ctx, e, details); !stranded { // After an error, the verdict only lacks this reason.
			break
		}
		chain = slices.Insert(chain, 0, remedy.Container{Name: link.Name, AutoRemove: details.HostConfig.AutoRemove})
		i := slices.IndexFunc(e.Containers, link.SharesNetworkOf)
		if i < 0 {
			break
		}
		link = e.Containers[i]
	}
	if len(chain) == 0 {
		return nil
	}
	owner, _ := NamespaceOwner(e, c)
	return &cause{AddressMissing, c.Name, c.Name + " has no network: it shares that of " + DescribeLeftOwner(owner),
		AfterOwner(c.Name, owner, remedy.RestartAll(chain...).Text(""))}
}

// inOtherNamespaces reports whether two processes run, and have different network namespaces.
func inOtherNamespaces(pid, otherPID int) (bool, error) {
	ns, err := nettrace.Of(pid)
	if err != nil {
		return false, unlessEnded(err)
	}
	defer ns.Close()
	other, err := nettrace.Of(otherPID)
	if err != nil {
		return false, unlessEnded(err)
	}
	defer other.Close()
	return !ns.Same(other), nil
}

// unlessEnded drops the error that a process is gone.
func unlessEnded(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
