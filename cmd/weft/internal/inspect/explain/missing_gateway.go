package explain

import (
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/remedy"
)

// MissingGatewayAdvice says how a network gets its egress gateway back. stopped has the inspected containers that do not
// run, by ID.
func MissingGatewayAdvice(e *engine.Engine, n status.Network, stopped map[string]engine.Container) string {
	if gateway := StoppedGateway(e, n, stopped); gateway != "" {
		return "docker start " + gateway
	}
	name := n.EgressGateway().Container
	if name == "" {
		return n.EgressGatewayRemedy()
	}
	at := slices.IndexFunc(e.Containers, func(c engine.Container) bool { return c.Name == name })
	switch {
	case at < 0:
		return unknownGatewayAdvice(e, n, name)
	case e.Containers[at].State.Status == "running" && isOn(e.Containers[at], n.ID):
		return "weft recognizes the gateway only by the name that it has at its start; " + remedy.Restart(name).Text("type: ")
	}
	return n.EgressGatewayRemedy()
}

// StoppedGateway returns the name of a stopped container that is a network's egress gateway when it runs, or "".
func StoppedGateway(e *engine.Engine, n status.Network, stopped map[string]engine.Container) string {
	for _, listed := range e.Containers {
		c := stopped[listed.ID]
		isGateway := func(e engine.Endpoint) bool {
			return e.Network == n.ID && n.EgressGateway().Selects(c.Name, input.List(e.DriverOpts["group"]))
		}
		if !c.State.Running && !remedy.IsTask(c.Name) && slices.ContainsFunc(c.Endpoints, isGateway) {
			return c.Name
		}
	}
	return ""
}

// unknownGatewayAdvice is for a gateway whose name no container has. Only the user knows whether another one has taken
// its place.
func unknownGatewayAdvice(e *engine.Engine, n status.Network, name string) string {
	successor, question := "CONTAINER", "Does the gateway have another name now?"
	if candidates := withSecondEgress(e, n.ID); len(candidates) == 1 {
		successor, question = candidates[0], "Is "+candidates[0]+" the gateway now?"
	}
	return fmt.Sprintf("no container has the name %s; create it again, unless it was renamed. %s "+
		"If so, to let that container carry all of the network's traffic to the outside: %s",
		name, question, netchange.AdviceFor(e, n, netchange.Option("egress", "container:"+successor)))
}

// withSecondEgress returns the names of a network's containers that have another network which is not internal, as an
// egress gateway does.
func withSecondEgress(e *engine.Engine, networkID string) (names []string) {
	for _, c := range e.Containers {
		isUplink := func(n engine.Network) bool { return n.ID != networkID && !n.Internal && isOn(c, n.ID) }
		if isOn(c, networkID) && slices.ContainsFunc(e.Networks, isUplink) {
			names = append(names, c.Name)
		}
	}
	return names
}

func isOn(c engine.Container, networkID string) bool {
	return slices.ContainsFunc(c.Endpoints, func(e engine.Endpoint) bool { return e.Network == networkID })
}

// inspectStopped returns the details of a network's stopped containers, by ID.
func inspectStopped(ctx context.Context, e *engine.Engine, networkID string) map[string]engine.Container {
	stopped := map[string]engine.Container{}
	for _, c := range e.Containers {
		if c.State.Status != "running" && isOn(c, networkID) {
			stopped[c.ID], _ = e.Inspect(ctx, c.ID) // Without them, the advice only lacks a name.
		}
	}
	return stopped
}
