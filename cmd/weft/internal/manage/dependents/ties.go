package dependents

import (
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// mayNeed reports whether a container has a way to use another one. Links need a common network, and volumes_from gives
// both the same mounts.
func mayNeed(c, other engine.Container) bool {
	sameProject := c.Project.Name != "" && c.Project.Name == other.Project.Name
	return sameProject || c.SharesNamespaceOf(other) || haveCommonNetwork(c, other) || haveCommonStorage(c, other) || reachesThroughHost(c, other)
}

func haveCommonNetwork(c, other engine.Container) bool {
	return slices.ContainsFunc(c.Endpoints, func(e engine.Endpoint) bool { return e.NetworkName != "none" && other.AttachedTo(e.NetworkName) })
}

// haveCommonStorage reports whether two containers mount the same volume or directory, which may hold a socket. Single
// files do not count: unrelated containers have /etc/localtime or Docker's socket in common.
func haveCommonStorage(c, other engine.Container) bool {
	for _, m := range c.Mounts {
		same := func(o engine.Mount) bool { return o.Type == m.Type && o.Name == m.Name && o.Source == m.Source }
		if slices.ContainsFunc(other.Mounts, same) && (m.Type == "volume" || isDirectory(m.Source)) {
			return true
		}
	}
	return false
}

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// settingWord matches a number, an IPv4 address or a name in a variable or an argument.
var settingWord = lazyregexp.New(`[\w.-]+`)

// reachesThroughHost reports whether a container is set up to use the published ports or the address of another one.
// Nearly every container could, so it takes a sign: the host's network, an entry in /etc/hosts, or a mention.
func reachesThroughHost(c, other engine.Container) bool {
	var targets []string
	for _, bindings := range other.HostConfig.PortBindings {
		for _, binding := range bindings {
			targets = append(targets, binding.HostPort)
		}
	}
	if len(targets) > 0 && (c.HostConfig.NetworkMode == "host" || len(c.HostConfig.ExtraHosts) > 0) {
		return true
	}
	for _, e := range other.Endpoints {
		if e.IPv4.IsValid() {
			targets = append(targets, e.IPv4.String())
		}
	}
	settings := strings.Join(slices.Concat(c.Config.Cmd, c.Config.Env, c.HostConfig.ExtraHosts, c.HostConfig.DNS), " ")
	return slices.ContainsFunc(settingWord().FindAllString(settings, -1), func(word string) bool { return slices.Contains(targets, word) })
}

// endedFromOutside has the exit codes of SIGKILL and SIGTERM, and the one that Docker records after a power cut.
var endedFromOutside = []int{137, 143, 255}

// hasFailed reports whether a container that is down has given up, as opposed to having finished or being ended.
func hasFailed(c engine.Container) bool {
	if c.State.ExitCode == 0 {
		return isServer(c)
	}
	return !slices.Contains(endedFromOutside, c.State.ExitCode)
}

// isServer reports whether a container is meant to run for good. Such a program may also give up with exit code 0.
func isServer(c engine.Container) bool {
	policy := c.HostConfig.RestartPolicy.Name
	return c.State.Health.Status != "" || len(c.HostConfig.PortBindings) > 0 || policy == "always" || policy == "unless-stopped"
}
