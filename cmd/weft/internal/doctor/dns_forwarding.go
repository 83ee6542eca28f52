package doctor

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// checkDNSForwarding reports the containers whose DNS queries the engine withholds until they have a default route, and
// plugins that give such routes on an engine that needs none.
func checkDNSForwarding(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	for _, p := range f.Plugins {
		givesRoute := p.Settings["DNS_DEFAULT_ROUTE"] == "true"
		if givesRoute && f.Engine.ForwardsDNS() {
			list = append(list, health.DNSRouteUnneeded.Of("", "Docker %s", f.Engine.Version))
		}
		names := f.withheldDNSOf(p)
		if len(names) == 0 {
			continue
		}
		finding := health.DNSWithheld.Of("", "%s", strings.Join(names, ", "))
		if givesRoute { // The containers have started before it was set.
			finding.Do = "docker restart CONTAINER"
		}
		list = append(list, finding.RestartingBy(f.restartAdvice(names...)))
	}
	return list
}

// withheldDNSOf returns the sorted names of a plugin's containers whose DNS queries the engine withholds.
func (f Facts) withheldDNSOf(p Plugin) (names []string) {
	if !f.Engine.WithholdsDNS() {
		return nil
	}
	for _, c := range f.Engine.Containers {
		dns := f.containerDNS[c.ID]
		hasServers := dns.HasOwnServers || len(f.EngineConfig.DNS) > 0
		if dns.OnlyEmbedded && hasServers && f.lacksDefaultRoute(p, c) {
			names = append(names, c.Name)
		}
	}
	slices.Sort(names)
	return names
}

// lacksDefaultRoute reports whether a container leaves only through networks of a plugin that give it no default route.
func (f Facts) lacksDefaultRoute(p Plugin, c engine.Container) bool {
	leaves := false
	for _, e := range c.Endpoints {
		if slices.ContainsFunc(f.Engine.Networks, func(n engine.Network) bool { return n.ID == e.Network && n.Internal }) {
			continue
		}
		limited := slices.ContainsFunc(p.Networks, func(n status.Network) bool { return n.ID == e.Network && n.LimitsEgress() })
		if !limited || e.Gateway4 != "" {
			return false
		}
		leaves = true
	}
	return leaves && !f.isEgressGateway(c.Name)
}
