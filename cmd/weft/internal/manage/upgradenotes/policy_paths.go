package upgradenotes

import (
	"fmt"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/policypaths"
	"github.com/weftnet/weft/internal/remedy"
)

// findChangedRoutes names the running containers whose default route changes at their next start.
func findChangedRoutes(f Facts) (notes []string) {
	for _, c := range f.Paths.Containers {
		for _, l := range c.Links {
			about := fmt.Sprintf("container %s on %s", c.Name, subject(l.Docker))
			switch {
			case c.LosesRoute(l):
				notes = append(notes, about+": its policy closes the outside for it, so from its next start it has no default route there, "+
					"finds no outside names, and cannot call published ports at this host's addresses. "+
					"To keep all that, let the policy leave it `lan udp 53`.")
			case c.KeepsRoute(l):
				notes = append(notes, keptRouteNotes(about, c, l)...)
			}
		}
	}
	return notes
}

// keptRouteNotes says what it means for a container that it has a default route for its outside clients.
func keptRouteNotes(about string, c policypaths.Container, l policypaths.Link) (notes []string) {
	if other, found := c.OtherWayOut(l); found && lacksRoute(l) {
		notes = append(notes, fmt.Sprintf("%s gets a default route there at its next start, which may replace the one of %s, and cut it off "+
			"from the outside. Give network %s `internal: true`, or the container `gw_priority: 1` on %[2]s.",
			about, other.NetworkName, l.NetworkName))
	}
	if c.UsesHostResolver() {
		notes = append(notes, about+" serves outside clients and has no --dns, so with a default route, its DNS queries leave past the policy. "+
			"Once the network is created again, as by `docker compose down` and `up`, the container is refused. To avoid both, "+l.OwnDNSAdvice("it")+".")
	}
	return notes
}

func lacksRoute(l policypaths.Link) bool { return l.Gateway4 == "" && l.Gateway6 == "" }

// findMasqueradedClients names the containers that see their outside clients at the gateway's address until they restart.
func findMasqueradedClients(f Facts) (notes []string) {
	for _, c := range f.Paths.Containers {
		for _, l := range c.Links {
			if c.KeepsRoute(l) && lacksRoute(l) {
				restart := remedy.RestartAll(remedy.Container{Name: c.Name, Uninspected: true})
				notes = append(notes, fmt.Sprintf("container %s on %s may see all clients at the gateway's address, which opens its own allow lists. "+
					"A restart ends that, by giving it a default route; %s", c.Name, subject(l.Docker), restart.Text("after the upgrade, type: ")))
			}
		}
	}
	return notes
}

// findMissedDenies names the containers that a deny rule seems to restrict, and does not.
func findMissedDenies(f Facts) (notes []string) {
	for _, c := range f.Paths.Containers {
		for _, l := range c.Links {
			if rule, group, found := c.MissedDeny(l); found {
				notes = append(notes, fmt.Sprintf("container %s on %s is not in the group %s, so `deny %s` does not apply to it. "+
					"Once the network is created again, a container without a group may be refused: %s.",
					c.Name, subject(l.Docker), group, rule, remedy.ChooseGroup(group)))
			}
		}
	}
	return notes
}

// findPortsUnderOtherPolicies names the published ports that get another verdict with the upgrade.
func findPortsUnderOtherPolicies(f Facts) (notes []string) {
	for _, p := range f.Paths.NamedPorts() {
		if p.DiffersFromOwnPolicy() {
			notes = append(notes, fmt.Sprintf("%s of container %s is published on %s, but from the upgrade on it obeys the policy of %s, "+
				"whose rules name it. Make those rules admit exactly the clients that it should have.",
				p, p.Container.Name, subject(p.Publisher.Docker), strings.Join(p.NamedBy(), " and ")))
		}
	}
	return notes
}
