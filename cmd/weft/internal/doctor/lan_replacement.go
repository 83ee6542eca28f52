package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// replacementCommand returns the command that creates a network with DHCP on the LAN of another. The user names it.
func (f Facts) replacementCommand(n engine.Network, flags ...string) string {
	if own := f.statusOf(n); own.Link != "" {
		flags = append([]string{"--parent", own.Link}, flags...)
	}
	return netchange.CreateLAN(n, "NAME", flags...)
}

// withReplacementCommand completes the command in a remedy that replaces a network.
func (f Facts) withReplacementCommand(finding health.Finding, n engine.Network) health.Finding {
	finding.Do = strings.Replace(finding.Do, "weft network create NAME --lan", f.replacementCommand(n), 1)
	return finding
}

// statusOf returns what a plugin reports about a network, or the zero value.
func (f Facts) statusOf(n engine.Network) status.Network {
	for _, p := range f.Plugins {
		for _, own := range p.Networks {
			if own.ID == n.ID {
				return own
			}
		}
	}
	return status.Network{}
}

// droppedDHCP returns the project whose files ask for DHCP on a network, if Compose has not passed that on.
func (f Facts) droppedDHCP(n engine.Network) (Project, bool) {
	if !compose.DropsIPAMOptions(n.Labels.ComposeVersion) || len(n.IPAM.Options) > 0 {
		return Project{}, false
	}
	for _, p := range f.Projects {
		if p.Name == n.Labels.ComposeProject && slices.Contains(p.IPAMOptions[n.Labels.ComposeNetwork], "dhcp") {
			return p, true
		}
	}
	return Project{}, false
}

// droppedDHCPFinding warns of a network that has lost its option dhcp. The remedy moves the containers to a second
// network, because docker compose down would detach their anonymous volumes.
func (f Facts) droppedDHCPFinding(project Project, n engine.Network) health.Finding {
	finding := health.IPAMOptionsDropped.Of("network "+n.Name, "Compose %s has ignored the option dhcp", n.Labels.ComposeVersion)
	finding.Severity = health.Warning
	finding.Follows = "containers have no leases, so the DHCP server may give their addresses to other devices"

	own := f.statusOf(n)
	i := slices.IndexFunc(own.Subnets, func(s status.Subnet) bool { return s.Pool.Addr().Is4() })
	if i < 0 || own.Mode != "macvlan" && own.Mode != "ipvlan" {
		return f.withReplacementCommand(finding, n)
	}
	leased := n
	leased.Name += "_dhcp"
	leased.IPAM.Options = map[string]string{"dhcp": own.Link}
	commands := []string{
		steps.Line("docker", createArgs(leased, own.Subnets[i].Pool)...),
		project.RecreateCommand(compose.Program(n.Labels.ComposeVersion)),
		steps.Line("docker", "network", "rm", n.Name),
	}
	preparation := fmt.Sprintf("in the Compose file, change the network to `%s: {external: true, name: %s}`", n.Labels.ComposeNetwork, leased.Name)
	if missing := settingsToAdd(project, n); len(missing) > 0 {
		preparation += ", and add " + strings.Join(missing, " and ") + " to the first command"
	}
	return finding.Doing("%s; %s, then replace the network and the containers: %s",
		preparation, compose.SaveFiles, strings.Join(commands, " && "))
}

// settingsToAdd names the settings of a project's network that the command for its replacement lacks. The options in the
// file may have variables, which only Compose can fill in.
func settingsToAdd(project Project, n engine.Network) (list []string) {
	for _, key := range project.IPAMOptions[n.Labels.ComposeNetwork] {
		if key != "dhcp" {
			list = append(list, "the IPAM option "+key)
		}
	}
	if n.EnableIPv6 {
		list = append(list, "the IPv6 subnet")
	}
	return list
}
