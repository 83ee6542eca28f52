package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// This file words the advice to connect a container to another network. That is always a new one: an existing network
// would also open the container to its other members, and perhaps to the LAN.

// isolatedFlags create a network that leads neither outside nor to the host, with weft's driver or Docker's.
const isolatedFlags = "--internal -o com.docker.network.bridge.inhibit_ipv4=true"

// joinAdvice says how the sender reaches the receiver without opening either of them to anybody else.
func (f *Facts) joinAdvice() string {
	if len(f.From.Endpoints) == 0 || len(f.To.Endpoints) == 0 {
		return "create a network with --internal, and connect both to it; for a container that shares another's network, connect that one"
	}
	if remedy.IsTask(f.From.Name) || remedy.IsTask(f.To.Name) {
		return "create a swarm network with --internal and --attachable, and connect only these two; " +
			"a service restarts its replicas for that: docker service update --network-add NETWORK SERVICE"
	}
	network := f.unusedNetworkName(f.From.Name + "-to-" + f.To.Name)
	receiver := "docker network connect " + network + " " + f.To.Name
	if f.To.alias != "" {
		receiver = fmt.Sprintf("docker network connect --alias %s %s %s", f.To.alias, network, f.To.Name)
	}
	advice := fmt.Sprintf("give these two a network of their own, on which they reach each other at all ports%s: %s && %s",
		f.bypassedPolicies(), f.newNetworkCommand(network, isolatedFlags, f.From.Name), receiver)
	switch {
	case slices.ContainsFunc(f.commonNetworks(), func(name string) bool { return name != "bridge" }): // The plain name may lead there.
		advice += "; then use the name " + f.To.Name + "." + network
	case !f.To.Named:
		advice += "; then use the name " + f.To.Name
	}
	return advice + composeReminder(f.From, f.To)
}

// bypassedPolicies returns a clause about the networks of the two containers that have a policy, which a new network lacks.
func (f *Facts) bypassedPolicies() string {
	var names []string
	for _, e := range slices.Concat(f.From.Endpoints, f.To.Endpoints) {
		n, _ := f.network(e.Network)
		if n.Options["policy"] != "" && !slices.Contains(names, e.NetworkName) {
			names = append(names, e.NetworkName)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return ", whatever the policy of network " + strings.Join(names, " or ") + " says"
}

// composeReminder returns a clause about the Compose file if one of the containers has one.
func composeReminder(sides ...Side) string {
	if !slices.ContainsFunc(sides, func(s Side) bool { return s.project != "" }) {
		return ""
	}
	return "; add the network to the Compose file too (`external: true`), or a new container will lack it"
}

// letOutAdvice says how a sender that has only internal networks reaches the receiver.
func (f *Facts) letOutAdvice() string {
	if f.To.Kind == Container {
		return f.joinAdvice()
	}
	if f.localDriver() == "" || remedy.IsTask(f.From.Name) || f.To.Addr.Is6() {
		return f.letOutEverywhereAdvice()
	}
	entry, reach := f.To.Addr.String(), "only that address, at all ports"
	if f.Port != 0 && !f.UDP {
		entry, reach = fmt.Sprintf("%s:%d", f.To.Addr, f.Port), "only that port"
	}
	command := f.newNetworkCommand(f.unusedNetworkName(f.From.Name+"-out"), netchange.Option("egress_allow", entry), f.From.Name)
	return fmt.Sprintf("to let %s reach %s%s: %s; or, %s", f.From.Name, reach, f.From.portsOpenToo(), command, f.letOutEverywhereAdvice())
}

// letOutEverywhereAdvice says how a sender that has only internal networks gets a way out.
func (f *Facts) letOutEverywhereAdvice() string {
	lead := fmt.Sprintf("to let %s reach the internet, the LAN and this host%s", f.From.Name, f.From.portsOpenToo())
	if remedy.IsTask(f.From.Name) {
		return lead + ", give its service a network without --internal: docker service update --network-add NETWORK SERVICE"
	}
	flags := ""
	if f.To.Addr.Is6() {
		flags = "--ipv6"
	}
	return lead + ": " + f.newNetworkCommand(f.unusedNetworkName(f.From.Name+"-out"), flags, f.From.Name) + composeReminder(f.From)
}

// portsOpenToo returns a clause about the ports of -p, which stay closed only while all networks are internal.
func (s Side) portsOpenToo() string {
	if !s.publishes {
		return ""
	}
	return ", and to open its ports of -p"
}

// newNetworkCommand returns the command that creates a bridge network, and connects a container to it.
func (f *Facts) newNetworkCommand(network, flags, container string) string {
	if driver := f.localDriver(); driver != "" {
		flags = fmt.Sprintf("-d %s --ipam-driver %[1]s %s", driver, flags)
	}
	create := strings.Join(strings.Fields("docker network create "+flags+" "+network), " ")
	return fmt.Sprintf("%s && docker network connect %s %s", create, network, container)
}

// localDriver returns the name under which Docker knows a running weft that is not a swarm's, or "".
func (f *Facts) localDriver() string {
	for _, n := range f.engineNetworks {
		if _, own := f.network(n.ID); own && n.Scope == "local" {
			return n.Driver
		}
	}
	return ""
}

// unusedNetworkName returns a name, with a number after it if a network has it already.
func (f *Facts) unusedNetworkName(base string) string {
	name := base
	for i := 2; slices.ContainsFunc(f.engineNetworks, func(n engine.Network) bool { return n.Name == name }); i++ {
		name = fmt.Sprintf("%s-%d", base, i)
	}
	return name
}

// isInternal reports whether an endpoint's network is internal, whatever its driver.
func (f *Facts) isInternal(e engine.Endpoint) bool {
	own, _ := f.network(e.Network)
	return own.Internal || f.engineNetwork(e).Internal
}

// outerEndpointsFirst returns a side's endpoints with those of internal networks last. Of these, the ones without an
// address of this host come last.
func (f *Facts) outerEndpointsFirst(s Side) []engine.Endpoint {
	var outer, inner, isolated []engine.Endpoint
	for _, e := range s.Endpoints {
		switch {
		case !f.isInternal(e):
			outer = append(outer, e)
		case f.optionWithoutHostAddress(e, false) == "":
			inner = append(inner, e)
		default:
			isolated = append(isolated, e)
		}
	}
	return slices.Concat(outer, inner, isolated)
}
