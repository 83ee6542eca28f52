package doctor

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/health"
	"github.com/weftnet/weft/internal/kernel/survey"
	"github.com/weftnet/weft/internal/overview"
	"github.com/weftnet/weft/internal/terminal"
)

// checks lists all checks. Each covers one subject.
var checks = []func(Facts) []health.Finding{
	checkUnread, checkPlugins, checkVersions, checkResources,
	checkForwardChains, checkFirewalls, checkForwarding, checkDefaultRoute, checkKernelFeatures,
	checkEngine, checkMounts, checkNetworks, checkServices, checkSubnetOverlaps, checkLANSubnets, checkParents, checkDHCPServers, checkGossipPorts, checkPathMTU, checkClock,
}

// Findings returns everything that is wrong, the worst first.
func (f Facts) Findings() []health.Finding {
	list := []health.Finding{}
	for _, check := range checks {
		list = append(list, check(f)...)
	}
	names := f.names()
	for i := range list {
		list[i].Subject = names.Replace(list[i].Subject)
	}
	health.Sort(list)
	return list
}

// names returns a replacer from network and endpoint IDs to the names that the engine reports.
func (f Facts) names() *strings.Replacer {
	var pairs []string
	if f.Engine != nil {
		for _, n := range f.Engine.Networks {
			pairs = append(pairs, "network "+terminal.Short(n.ID), "network "+n.Name)
		}
		for _, c := range f.Engine.Containers {
			for _, e := range c.Endpoints {
				if e.ID != "" {
					pairs = append(pairs, "endpoint "+terminal.Short(e.ID), "container "+c.Name+" on network "+e.NetworkName)
				}
			}
		}
	}
	return strings.NewReplacer(pairs...)
}

// container returns the name of the container that has an endpoint, or "" if it is unknown.
func (f Facts) container(endpoint string) string {
	if f.Engine == nil {
		return ""
	}
	for _, c := range f.Engine.Containers {
		if slices.ContainsFunc(c.Endpoints, func(e engine.Endpoint) bool { return e.ID != "" && e.ID == endpoint }) {
			return c.Name
		}
	}
	return ""
}

func checkUnread(f Facts) (list []health.Finding) {
	for _, why := range f.Unread {
		list = append(list, health.Unchecked.Of("", "%s", why))
	}
	return list
}

// checkPlugins returns each plugin's own findings, or the finding that it does not answer.
func checkPlugins(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		if p.Error == "" {
			for _, x := range p.Findings() {
				if name := f.container(x.ID); name != "" && x.Code == health.EndpointLost {
					x = x.Doing("if the container runs: docker restart %s", name)
				}
				list = append(list, x)
			}
			continue
		}
		x := health.PluginDown.Of("", "%s", p.Error)
		if f.Engine == nil && f.Silent != "" {
			x = x.Doing("start Docker first: an enabled plugin starts with it")
		} else if names := f.installed(p); names != nil {
			x = x.Doing("docker plugin enable %s", strings.Join(names, "; docker plugin enable "))
		} else if f.Drivers != nil {
			x = x.Doing("install the plugin again, with the same name and settings: docs/install.md; or start the package's service")
		}
		list = append(list, x)
	}
	return list
}

// installed returns the names that an unresponsive plugin may have in the engine. If its socket does not identify
// it, these are all plugins with "weft" in their name.
func (f Facts) installed(p Plugin) (names []string) {
	if name := f.Drivers[filepath.Base(filepath.Dir(filepath.Dir(p.Socket)))]; name != "" {
		return []string{strings.TrimSuffix(name, ":latest")}
	}
	for _, name := range f.Drivers {
		if strings.Contains(name, "weft") {
			names = append(names, strings.TrimSuffix(name, ":latest"))
		}
	}
	slices.Sort(names)
	return names
}

func checkVersions(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		if p.Error == "" && p.Version != f.Version {
			list = append(list, health.VersionDiffers.Of("", "command %s, plugin %s", f.Version, p.Version))
		}
	}
	return list
}

const (
	minFreeBytes  = 64 << 20
	minFreeInodes = 100
)

func checkResources(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		if p.Error != "" || p.Files.Limit == 0 { // not read
			continue
		}
		if p.Bytes < minFreeBytes || p.Inodes < minFreeInodes {
			list = append(list, health.SpaceLow.Of(p.Socket, "%d MiB and %d files are left", p.Bytes>>20, p.Inodes))
		}
		if p.Files.Open > p.Files.Limit/2 { // a quarter is for connections, and one for everything else
			list = append(list, health.FilesLow.Of("", "%d of %d", p.Files.Open, p.Files.Limit))
		}
	}
	return list
}

// checkDefaultRoute reports a missing IPv4 default route if containers on a bridge need one.
func checkDefaultRoute(f Facts) []health.Finding {
	if slices.ContainsFunc(f.Host.Defaults, func(r survey.Route) bool { return r.To.Addr().Is4() }) {
		return nil
	}
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			if n.Mode == record.ModeBridge && n.Egress == record.EgressDriver && n.Endpoints > 0 &&
				slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Addr().Is4() }) {
				return []health.Finding{health.RouteMissing.Of("", "ip route show default prints nothing")}
			}
		}
	}
	return nil
}

func checkKernelFeatures(f Facts) (list []health.Finding) {
	for _, l := range f.Host.Lacks {
		if l.For == "" {
			list = append(list, health.KernelUnfit.Of(l.Name, "kernel %s", f.Host.Kernel))
		} else {
			list = append(list, health.KernelLacks.Of(l.Name, "needed for %s", l.For))
		}
	}
	return list
}

func checkEngine(f Facts) []health.Finding {
	if f.Engine == nil {
		if f.Silent == "" {
			return nil // not asked
		}
		return []health.Finding{health.EngineUnavailable.Of("", "%s", f.Silent)}
	}
	var year, month int
	if n, _ := fmt.Sscanf(f.Engine.Version, "%d.%d", &year, &month); n == 2 && year*100+month < 2010 {
		return []health.Finding{health.EngineOld.Of("", "%s", f.Engine.Version)}
	}
	return nil
}

// creationGrace is how long a new network may be known to the plugin but not to the engine.
const creationGrace = time.Minute

// checkNetworks compares the networks of the engine with those of its plugins.
func checkNetworks(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	for _, p := range f.Plugins {
		driver, alone := f.driver(p)
		if p.Error != "" || p.Phase != overview.Serving || driver == "" {
			continue
		}
		for _, n := range f.Engine.Networks {
			known := slices.ContainsFunc(p.Networks, func(o status.Network) bool { return o.ID == n.ID })
			// A node has a swarm's network only while it runs a task of it.
			if !known && n.Scope == "local" && n.Driver == driver {
				list = append(list, health.NetworkUnknown.Of("network "+n.Name, "%s", terminal.Short(n.ID)).Doing(
					"weft network restore"))
			}
		}
		for _, n := range p.Networks {
			there := slices.ContainsFunc(f.Engine.Networks, func(e engine.Network) bool { return e.ID == n.ID })
			if there || f.Now.Sub(n.Created) <= creationGrace {
				continue
			}
			x := health.NetworkForgotten.Of("network "+terminal.Short(n.ID), "docker network ls does not show it").Doing("weft network forget %s", terminal.Short(n.ID))
			if !alone {
				x.Do += ", unless another Docker on this host has it"
			}
			list = append(list, x)
		}
	}
	return list
}

// driver returns the name that a plugin has in the engine, or "" if it is another engine's. alone is
// set if no other engine uses it, which holds for managed plugins.
func (f Facts) driver(p Plugin) (name string, alone bool) { return DriverOf(p, f.Drivers) }

// DriverOf returns a plugin's name in the engine, like Facts.driver. managed maps the IDs of the engine's managed
// plugins to their names.
func DriverOf(p Plugin, managed map[string]string) (name string, alone bool) {
	if dir := filepath.Dir(p.Socket); filepath.Base(dir) == "propagated-mount" {
		return managed[filepath.Base(filepath.Dir(dir))], true
	}
	return strings.TrimSuffix(filepath.Base(p.Settings["socket"]), ".sock"), false
}
