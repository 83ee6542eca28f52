package upgradenotes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// findNetworksLosingDNS names the networks whose policy lets nothing leave, and the containers that must restart for
// that.
func findNetworksLosingDNS(f Facts) (notes []string) {
	for _, shown := range f.Policies {
		n, found := f.network(shown.ID)
		rules, err := policy.Parse(shown.Policy)
		if !found || err != nil || n.Internal || shown.EngineEgress || n.Options["egress"] == "none" || !rules.LetsNothingLeave() {
			continue
		}
		note := subject(n) + ": its policy lets nothing leave, so from their next start its containers have no default route there, " +
			"find no outside names, and see all clients at the gateway's address."
		if n.Options["bridge"] != "" {
			note += " They answer only their own subnet and the destinations of the option routes."
		}
		running, rerouted := f.containersOn(n)
		if len(rerouted) > 0 {
			note += fmt.Sprintf(" Another network gets the default route and published ports of %s, and this policy does not apply there.",
				strings.Join(rerouted, ", "))
		}
		note += " To keep all that as it is, let one path out, as with the allow rule `* -> lan udp 53`"
		if len(running) > 0 {
			note += "; " + remedy.RestartAll(running...).Text("to stop the DNS queries, type after the upgrade: ")
		}
		notes = append(notes, note)
	}
	return notes
}

// containersOn returns the running containers of a network, and the names of all its containers with another network
// that is not internal.
func (f Facts) containersOn(n engine.Network) (running []remedy.Container, rerouted []string) {
	for _, c := range f.Engine.Containers {
		if !c.AttachedTo(n.Name) {
			continue
		}
		if c.Endpoint(n.Name).ID != "" {
			running = append(running, remedy.Container{Name: c.Name, Uninspected: true})
		}
		leadsOut := func(other engine.Network) bool {
			return other.ID != n.ID && !other.Internal && c.AttachedTo(other.Name)
		}
		if slices.ContainsFunc(f.Engine.Networks, leadsOut) {
			rerouted = append(rerouted, c.Name)
		}
	}
	return running, rerouted
}
