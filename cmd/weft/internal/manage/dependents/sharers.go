package dependents

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/internal/engine"
)

// CheckRestart refuses a restart of the moved containers that would delete another one. The kernel kills all processes
// of a PID namespace when its first one ends.
func CheckRestart(ctx context.Context, client docker.Client, all, moved []engine.Container) error {
	sharers, err := findSharers(ctx, client, outside(all, moved), moved)
	if err != nil {
		return err
	}
	for _, c := range sharers {
		i := slices.IndexFunc(moved, c.SharesProcessesOf)
		if i >= 0 && c.HostConfig.AutoRemove {
			return fmt.Errorf("container %s has --rm and ends with %s, so the move would remove it; run it again afterwards, "+
				"and to remove it now, type: docker stop %[1]s", c.Name, moved[i].Name)
		}
	}
	return nil
}

// CheckRecreation refuses to replace containers to which Docker has bound another one, since no start would bind it to
// the successor.
func CheckRecreation(ctx context.Context, client docker.Client, others, moved []engine.Container) error {
	sharers, err := findSharers(ctx, client, others, moved)
	if err != nil {
		return err
	}
	for _, c := range slices.Concat(sharers, others) {
		for _, owner := range moved {
			if what := boundTo(c, owner); what != "" {
				return fmt.Errorf("container %s uses %s %s", c.Name, what, owner.Name)
			}
		}
	}
	return nil
}

// boundTo says what a container would lose if another one were replaced, or returns "".
func boundTo(c, owner engine.Container) string {
	linksToOwner := func(link string) bool { return strings.HasPrefix(link, "/"+owner.Name+":") }
	switch {
	case c.SharesNetworkOf(owner):
		return "the network of"
	case c.SharesProcessesOf(owner):
		return "the PID namespace of"
	case c.SharesNamespaceOf(owner):
		return "the IPC namespace of"
	case slices.ContainsFunc(c.HostConfig.Links, linksToOwner):
		return "a link to"
	}
	return ""
}

// findSharers returns the details of the running containers that are in the PID or IPC namespace of a moved one. It
// inspects only those that have a process there. If the host's processes cannot be read, it inspects all.
func findSharers(ctx context.Context, client docker.Client, others, moved []engine.Container) ([]engine.Container, error) {
	cgroups, readable := cgroupsInNamespacesOf(moved)
	candidates := slices.DeleteFunc(slices.Clone(others), func(c engine.Container) bool {
		return !c.State.Running || readable && !strings.Contains(cgroups, c.ID)
	})
	if len(candidates) == 0 {
		return nil, nil
	}
	inspected, err := client.InspectListed(ctx, candidates, func(engine.Container) bool { return true })
	isApart := func(c engine.Container) bool { return !slices.ContainsFunc(moved, c.SharesNamespaceOf) }
	return slices.DeleteFunc(inspected, isApart), err
}

// cgroupsInNamespacesOf returns the paths of the cgroups that have a process in a PID or IPC namespace of the containers.
// The path of a container's cgroup has its ID.
func cgroupsInNamespacesOf(containers []engine.Container) (paths string, readable bool) {
	wanted := map[string]bool{}
	for _, c := range containers {
		if c.State.Pid == 0 {
			continue
		}
		dir := filepath.Join("/proc", strconv.Itoa(c.State.Pid))
		namespaces := namespacesOf(dir)
		if len(namespaces) == 0 || !strings.Contains(cgroupOf(dir), c.ID) {
			return "", false
		}
		for _, namespace := range namespaces {
			wanted[namespace] = true
		}
	}
	processes, _ := filepath.Glob("/proc/[0-9]*") // The pattern is valid.
	var found []string
	for _, dir := range processes {
		if slices.ContainsFunc(namespacesOf(dir), func(namespace string) bool { return wanted[namespace] }) {
			found = append(found, cgroupOf(dir))
		}
	}
	return strings.Join(found, ""), true
}

// namespacesOf returns the PID and IPC namespaces of a process, unless it has ended or belongs to another user.
func namespacesOf(procDir string) (namespaces []string) {
	for _, kind := range []string{"pid", "ipc"} {
		if namespace, err := os.Readlink(filepath.Join(procDir, "ns", kind)); err == nil {
			namespaces = append(namespaces, namespace)
		}
	}
	return namespaces
}

func cgroupOf(procDir string) string {
	text, _ := os.ReadFile(filepath.Join(procDir, "cgroup")) // The process may have ended.
	return string(text)
}
