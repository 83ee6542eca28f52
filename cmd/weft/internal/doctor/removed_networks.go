package doctor

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/internal/terminal"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// Docker removes a network that has only stopped containers. These look for it by its ID at their next start, so another
// network with the same name does not help them.
//
// Upstream: Docker 29.6.0: daemon/container_operations.go, getNetworkID.

// staleEndpoints returns a container's endpoints on networks that were removed. A node lists a swarm's network only while
// it uses it, and an unfinished move reconnects its containers itself.
func (f Facts) staleEndpoints(c engine.Container) (stale []engine.Endpoint) {
	for _, e := range c.Endpoints {
		exists := slices.ContainsFunc(f.Engine.Networks, func(n engine.Network) bool { return n.ID == e.Network })
		moves := slices.ContainsFunc(f.unfinishedMoves, func(m move.Unfinished) bool { return slices.Contains(m.Networks, e.NetworkName) })
		if e.Network != "" && !exists && !moves && !swarm.IsNetwork(e.Network) {
			stale = append(stale, e)
		}
	}
	return stale
}

// wasOnRemovedNetwork reports whether a container's missing network was one of weft's. Docker no longer knows its
// driver, but the plugin has saved the container's address.
func (f Facts) wasOnRemovedNetwork(c engine.Container) bool {
	isOwn := func(saved poolstatus.SavedBinding) bool { return saved.Name == c.Name }
	hasSaved := func(p Plugin) bool { return slices.ContainsFunc(p.SavedBindings, isOwn) }
	return len(f.staleEndpoints(c)) > 0 && slices.ContainsFunc(f.Plugins, hasSaved)
}

// checkRemovedNetworks finds the stopped containers that cannot start because a network was removed. It leaves out those
// that nobody has tried to start, unless Docker may, and those that checkFailedStarts reports.
func checkRemovedNetworks(f Facts) (list []health.Finding) {
	for _, c := range f.Stopped {
		stale := f.staleEndpoints(c)
		wanted := c.Restarts() || c.State.Error != ""
		if len(stale) == 0 || !wanted || f.startFailed(c) || remedy.IsTask(c.Name) {
			continue
		}
		finding := health.ContainerDetached.Of("container "+c.Name, "removed while it was stopped: %s", networkNames(stale)).About(c.ID)
		finding.Follows = "it cannot start, not even on a new network with that name"
		start := ""
		if c.State.Error != "" {
			start = "docker start " + c.Name
		}
		finding.Do = f.reconnectAdvice(c, start)
		list = append(list, finding)
	}
	return list
}

// reconnectAdvice says how an inspected container gets the successors of its removed networks. It prefers to keep the
// container. start is the command to append then, or "".
func (f Facts) reconnectAdvice(c engine.Container, start string) string {
	stale := f.staleEndpoints(c)
	missing := slices.DeleteFunc(slices.Clone(stale), func(e engine.Endpoint) bool {
		_, found := f.successorOf(e)
		return found
	})
	project, inProject := f.projectOf(c)
	command, reconnects := f.reconnectCommand(c, start)
	advice := "create the container again, which deletes its files outside of volumes"
	switch {
	case inProject && (len(missing) > 0 || !reconnects):
		advice = f.recreateAdvice(project, func(o engine.Container) bool { return len(f.staleEndpoints(o)) > 0 })
		// Compose creates the project's own networks.
		missing = slices.DeleteFunc(missing, func(e engine.Endpoint) bool { return strings.HasPrefix(e.NetworkName, project.Name+"_") })
	case reconnects:
		advice = command
	}
	if len(missing) > 0 {
		return "create " + networkNames(missing) + " again; after that, " + advice
	}
	return advice
}

// reconnectCommand returns the command that connects a container to the successors of its removed networks, with the
// same settings. ok is false if it would not start afterwards, or would lose its MAC address.
func (f Facts) reconnectCommand(c engine.Container, start string) (command string, ok bool) {
	var commands []string
	for _, e := range f.staleEndpoints(c) {
		mode := c.HostConfig.NetworkMode
		namedByID := !c.AttachedTo(mode) && strings.HasPrefix(e.Network, mode)
		successor, found := f.successorOf(e)
		if namedByID || e.FixedMAC != "" || found && !hasFixedAddresses(successor, e) {
			return "", false
		}
		commands = append(commands, reconnectLine(c.Name, e))
	}
	if start != "" {
		commands = append(commands, start)
	}
	command = strings.Join(commands, " && ")
	return command, terminal.Printable(command) == command
}

// reconnectLine returns the commands that disconnect a container from a network, and connect it with an endpoint's settings.
func reconnectLine(container string, e engine.Endpoint) string {
	e.Aliases = slices.Compact(slices.Clone(e.Aliases)) // Compose repeats a name that container and service share.
	return steps.Line("docker", "network", "disconnect", e.NetworkName, container) + " && " + steps.Line("docker", e.ConnectArgs(container)...)
}

// successorOf returns the network that has the name of an endpoint's removed network.
func (f Facts) successorOf(e engine.Endpoint) (n engine.Network, found bool) {
	at := slices.IndexFunc(f.Engine.Networks, func(n engine.Network) bool { return n.Name == e.NetworkName })
	if at < 0 {
		return n, false
	}
	return f.Engine.Networks[at], true
}

// hasFixedAddresses reports whether the subnets of a network contain an endpoint's --ip and --ip6.
func hasFixedAddresses(n engine.Network, e engine.Endpoint) bool {
	fits := func(a netip.Addr) bool {
		return !a.IsValid() || slices.ContainsFunc(n.IPAM.Config, func(s engine.Subnet) bool {
			subnet, err := netip.ParsePrefix(s.Subnet)
			return err == nil && subnet.Contains(a)
		})
	}
	return fits(e.IPAMConfig.IPv4()) && fits(e.IPAMConfig.IPv6())
}

// networkNames names the networks of endpoints in a sentence.
func networkNames(endpoints []engine.Endpoint) string {
	var names []string
	for _, e := range endpoints {
		names = append(names, "network "+e.NetworkName)
	}
	return strings.Join(names, " and ")
}
