package doctor

import (
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// allocationGrace is how long a swarm's leader may take for a network or a task. It retries a call for that long.
const allocationGrace = 15 * time.Second

// checkUnallocatedNetworks finds the networks that a swarm has accepted, but its leader has not allocated. Docker shows
// neither their driver nor their options, so only the log of the leader's plugin has the reason.
func checkUnallocatedNetworks(f Facts) (list []health.Finding) {
	if f.Engine == nil || !slices.ContainsFunc(f.Plugins, Plugin.ForSwarm) {
		return nil
	}
	for _, n := range f.Engine.Networks {
		if n.Scope != "swarm" || n.Driver != "" {
			continue
		}
		subject := "network " + n.Name
		refusal := f.lastFailure(n, "network="+n.ID)
		poolRefusal := f.lastFailure(n, "call=IpamDriver.RequestPool") // This call does not name its network.
		switch {
		case refusal != "":
			list = append(list, health.NetworkRefused.Of(subject, "%s", refusal).About(n.ID))
		case poolRefusal != "":
			finding := health.NetworkUnallocated.Of(subject, "weft's last refusal of a subnet: %s", poolRefusal).About(n.ID)
			list = append(list, finding.Doing("if that is about this network: correct it, remove the network, and create it again"))
		case f.Now.Sub(n.Created) > allocationGrace:
			list = append(list, health.NetworkUnallocated.Of(subject, "this node has logged no reason").About(n.ID))
		}
	}
	return list
}

// failedCall matches the log line of a failed call. Its groups are the error and the fields.
var failedCall = lazyregexp.New(`^warning: call failed: (.*) \((call=.*)\)$`)

// lastFailure returns the error of the last call with a log field that has failed since a network's creation, or "".
func (f Facts) lastFailure(n engine.Network, field string) string {
	for _, p := range f.Plugins {
		for _, line := range slices.Backward(p.Log) {
			match := failedCall().FindStringSubmatch(line.Text)
			if match != nil && !line.Time.Before(n.Created) && slices.Contains(strings.Split(match[2], ", "), field) {
				return match[1]
			}
		}
	}
	return ""
}
