package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/terminal"
)

// isWeft reports whether a network driver or an IPAM driver is one of the plugins.
func (f Facts) isWeft(driver string) bool {
	return driver != "" && slices.ContainsFunc(f.Plugins, func(p Plugin) bool {
		name, _ := DriverOf(p, f.Drivers)
		return name == driver
	})
}

// weftNetwork finds a network by its name or ID. ok is false unless weft is its driver or its IPAM.
func (f Facts) weftNetwork(nameOrID string) (n engine.Network, ok bool) {
	const shortID = 12
	i := slices.IndexFunc(f.Engine.Networks, func(n engine.Network) bool {
		return n.HasName(nameOrID) || len(nameOrID) >= shortID && strings.HasPrefix(n.ID, nameOrID)
	})
	if i < 0 {
		return n, false
	}
	n = f.Engine.Networks[i]
	return n, f.isWeft(n.Driver) || f.isWeft(n.IPAM.Driver)
}

// usesWeft reports whether a container is on a network of weft's, or was created on one.
func (f Facts) usesWeft(c engine.Container) bool {
	_, created := f.weftNetwork(c.HostConfig.NetworkMode)
	return created || slices.ContainsFunc(c.Endpoints, func(e engine.Endpoint) bool {
		_, ok := f.weftNetwork(e.NetworkName)
		return ok
	})
}

// ReadLastStarts inspects the stopped and restarting containers that depend on weft.
func (f *Facts) ReadLastStarts(ctx context.Context) error {
	f.Stopped = map[string]engine.Container{}
	f.outOfRetries = map[string]bool{}
	var errs []error
	for _, c := range f.Engine.Containers {
		down := slices.Contains([]string{"exited", "created", "restarting"}, c.State.Status)
		if !down || !f.dependsOnWeft(c) {
			continue
		}
		stopped, err := f.Engine.Inspect(ctx, c.ID)
		if err == nil && stopped.HostConfig.RestartPolicy.Name == "on-failure" {
			f.outOfRetries[c.ID], err = f.Engine.OutOfRetries(ctx, c.ID)
		}
		if errors.Is(err, engine.ErrNotFound) {
			continue
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("last start of container %s: %w", c.Name, err))
			continue
		}
		f.Stopped[c.ID] = stopped
		if _, _, refused := refusedAddress(stopped); refused || len(f.staleEndpoints(stopped)) > 0 {
			_, err := f.Client.ReadFixedMACs(ctx, []engine.Container{stopped})
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// causedByWeft reports whether the error of a start names a call to a plugin, a link of weft's, or the plugin itself.
func (f Facts) causedByWeft(message string) bool {
	for _, text := range []string{"NetworkDriver.", "IpamDriver.", "failed to add interface wf"} {
		if strings.Contains(message, text) {
			return true
		}
	}
	return slices.ContainsFunc(strings.Fields(message), func(word string) bool { return f.isWeft(strings.Trim(word, `"():,`)) })
}

// failedAtJoin reports whether a container's last start failed so late that the engine has removed a network from it.
//
// Upstream: Docker 29.0.0, 29.7.2 (not 28.5.2): daemon/container_operations.go, connectToNetwork.
func (f Facts) failedAtJoin(c engine.Container) bool {
	signs := []string{"NetworkDriver.Join", "NetworkDriver.ProgramExternalConnectivity", "failed to add interface"}
	message := f.Stopped[c.ID].State.Error
	return f.Engine.MajorVersion() >= 29 && slices.ContainsFunc(signs, func(s string) bool { return strings.Contains(message, s) })
}

// lostNetwork returns the name of the network of weft's that a container was created on, if it has lost that. A
// container with other networks may have been moved on purpose, so it counts only after a failed start.
func (f Facts) lostNetwork(c engine.Container) (name string, lost bool) {
	n, ok := f.weftNetwork(c.HostConfig.NetworkMode)
	attached := slices.ContainsFunc(c.Endpoints, func(e engine.Endpoint) bool {
		return e.NetworkName == n.Name || e.NetworkName == c.HostConfig.NetworkMode
	})
	return n.Name, ok && !attached && (len(c.Endpoints) == 0 || f.failedAtJoin(c))
}

// connectCommand returns the command that connects a container to a network that it has lost.
func connectCommand(network string, c engine.Container) string {
	return steps.Line("docker", engine.Endpoint{NetworkName: network, Aliases: []string{c.Service}}.ConnectArgs(c.Name)...)
}

// checkDetachedContainers finds containers that run, or would start, without the network that they were created on.
func checkDetachedContainers(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	for _, c := range f.Engine.Containers {
		network, lost := f.lostNetwork(c)
		endedTask := remedy.IsTask(c.Name) && !explain.HasProcess(c)
		if !lost || endedTask || f.repairedWithProject(c) {
			continue
		}
		finding := health.ContainerDetached.Of("container "+c.Name, "%s", network).About(c.ID)
		finding.Do = connectCommand(network, c)
		if remedy.IsTask(c.Name) {
			advice := remedy.Restart(c.Name)
			finding.Do = advice.Command
			finding.Follows += "; " + advice.Caution
		}
		list = append(list, finding)
	}
	return list
}

// startFailed reports whether a container has a restart policy, and its last start has failed.
func (f Facts) startFailed(c engine.Container) bool {
	stopped := f.Stopped[c.ID]
	return stopped.Restarts() && stopped.State.Error != "" && !stopped.State.Running
}

const ifWanted = "if it should run, fix the error, then: "

// checkFailedStarts finds containers with a restart policy whose last start has failed, whatever the cause.
func checkFailedStarts(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	for _, c := range f.Engine.Containers {
		owner, found := explain.NamespaceOwner(f.Engine, c)
		startsWithOwner := found && c.SharesNetworkOf(owner) && f.startFailed(owner)
		if !f.startFailed(c) || startsWithOwner {
			continue
		}
		finding := health.StartFailed.Of("container "+c.Name, "%s", f.Stopped[c.ID].State.Error).About(c.ID)
		finding.Do = f.startAdvice(c)
		if problem, cure := f.splitStartError(c); cure != "" && strings.HasPrefix(finding.Do, cure) {
			finding.Detail = problem
		}
		if _, lost := f.lostNetwork(c); !lost && f.failedAtJoin(c) {
			finding.Follows += "; if `docker inspect " + c.Name + "` lacks one of its networks, connect it to that first"
		}
		finding.Follows += leaveDown(c.Name)
		list = append(list, finding)
	}
	return list
}

// leaveDown returns the clause that says how to end the finding about a container that is not needed.
func leaveDown(name string) string { return "; to leave it down: docker update --restart no " + name }

// startAdvice says how to start a container whose last start has failed.
func (f Facts) startAdvice(c engine.Container) string {
	stopped := f.Stopped[c.ID]
	command := "docker start " + strings.Join(f.withDependents(c), " ")
	if len(f.staleEndpoints(stopped)) > 0 {
		return f.reconnectAdvice(stopped, command)
	}
	if network, lost := f.lostNetwork(c); lost {
		command = connectCommand(network, c) + " && " + command
	}
	if explain.IsSidecar(c) {
		owner, _ := explain.NamespaceOwner(f.Engine, c)
		command = explain.AfterOwner(c.Name, owner, command)
	}
	const portIsFree = "once the host's port is free: "
	switch message := stopped.State.Error; {
	case strings.Contains(message, errtext.NeedsNoPorts):
		return "create it again without -p (Compose: ports), which a LAN container does not need; or, " + portIsFree + command
	case strings.Contains(message, errtext.ChooseAnotherHostPort):
		return portIsFree + command
	case strings.Contains(message, errtext.ContainerOnOtherHost): // With any free address, the service could run twice.
		return "if that container is a copy of this one, leave this one down, or stop the copy and then: " + command +
			"; otherwise, give one of them another address"
	case !f.causedByWeft(message): // The user may have given the container up.
		return ifWanted + command
	}
	if _, cure := f.splitStartError(c); cure != "" {
		return cure + "; then: " + command
	}
	if endpoint, address, refused := refusedAddress(stopped); refused {
		return otherAddressAdvice(c.Name, endpoint, address, command)
	}
	// weft has refused a MAC address, a port or another of the container's settings, and would refuse it again.
	if strings.Contains(stopped.State.Error, errtext.ChooseAnother) {
		return ifWanted + command
	}
	return command
}

// refusedAddress returns the fixed address of an inspected container for which its last start has failed, and its
// endpoint without that address.
func refusedAddress(c engine.Container) (without engine.Endpoint, address string, refused bool) {
	isNamed := func(address string) bool {
		return address != "" && slices.ContainsFunc([]string{" ", ": "}, func(next string) bool {
			return strings.Contains(c.State.Error, " "+address+next)
		})
	}
	if !strings.Contains(c.State.Error, errtext.ChooseAnother) && !strings.Contains(c.State.Error, errtext.InUse) {
		return without, "", false
	}
	for _, e := range c.Endpoints {
		switch fixed := e.IPAMConfig; {
		case isNamed(fixed.IPv4Address):
			e.IPAMConfig.IPv4Address = ""
			return e, fixed.IPv4Address, true
		case isNamed(fixed.IPv6Address):
			e.IPAMConfig.IPv6Address = ""
			return e, fixed.IPv6Address, true
		}
	}
	return without, "", false
}

// otherAddressAdvice says how a container starts whose fixed address is taken. The endpoint lacks that address.
func otherAddressAdvice(name string, e engine.Endpoint, address, start string) string {
	setting := "--ip (Compose: ipv4_address)"
	if strings.Contains(address, ":") {
		setting = "--ip6 (Compose: ipv6_address)"
	}
	advice := "create it again with another " + setting + ", which deletes its files outside of volumes"
	// docker network connect cannot set a MAC address.
	if reconnect := reconnectLine(name, e); e.FixedMAC == "" && terminal.Printable(reconnect) == reconnect {
		advice = "to give up " + address + " for any free address: " + reconnect + " && " + start + "; or " + advice
	}
	return advice + "; or, once " + address + " is free: " + start
}

// splitStartError divides the error of a container's last start into the problem and weft's own remedy. That is empty
// unless it has a command of weft.
func (f Facts) splitStartError(c engine.Container) (problem, cure string) {
	message := f.Stopped[c.ID].State.Error
	if !f.causedByWeft(message) {
		return message, ""
	}
	clauses := strings.Split(message, "; ")
	problem = clauses[0]
	var advice []string
	for _, clause := range clauses[1:] {
		if strings.Contains(clause, "docker start") { // The start comes last, with the names.
			problem += "; " + clause
		} else {
			advice = append(advice, strings.ReplaceAll(clause, " CONTAINER ", " "+c.Name+" "))
		}
	}
	cure = strings.Join(advice, "; ")
	if !slices.ContainsFunc(remedy.Commands(cure), func(command string) bool { return strings.HasPrefix(command, "weft ") }) {
		return message, ""
	}
	return problem, cure
}

// checkCrashes finds containers with a restart policy that are down because their program fails.
func checkCrashes(f Facts) (list []health.Finding) {
	for id, c := range f.Stopped {
		if c.State.ExitCode == 0 || f.startFailed(c) {
			continue
		}
		finding := health.StartFailed.Of("container "+c.Name, "its program has ended with exit code %d", c.State.ExitCode).About(id)
		switch {
		case c.State.Restarting:
			finding.Follows = "Docker starts it again, with growing pauses"
			list = append(list, finding.Doing("look for the reason with `docker logs %s`", c.Name))
		case f.outOfRetries[id]:
			finding.Follows += leaveDown(c.Name)
			list = append(list, finding.Doing("look for the reason with `docker logs %s`; "+ifWanted+"docker start %[1]s", c.Name))
		}
	}
	return list
}

// withDependents returns the name of a container, and then those with a restart policy that share its network namespace
// and have failed to start too.
func (f Facts) withDependents(c engine.Container) []string {
	names := []string{c.Name}
	for _, o := range f.Engine.Containers {
		if o.SharesNetworkOf(c) && f.startFailed(o) {
			names = append(names, o.Name)
		}
	}
	return names
}
