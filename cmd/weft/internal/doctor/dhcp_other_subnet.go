package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/terminal"
)

// subnetChange is a subnet with DHCP on whose LAN only servers of another subnet answer.
type subnetChange struct {
	link     string
	server   netip.Addr
	from, to netip.Prefix
}

// subnetChanges compares the plugin's IPv4 pools with the offers of the DHCP servers.
func (p Plugin) subnetChanges() (list []subnetChange) {
	for _, pool := range p.Pools {
		from, err := netip.ParsePrefix(pool.Pool)
		if err != nil || pool.DHCP == nil || from.Addr().Is6() {
			continue
		}
		link := presentLink(p.Host, pool.DHCP.Link, pool.Pool)
		to, ok := dhcp.OtherSubnet(from, p.Servers[link])
		if !ok {
			continue
		}
		change := subnetChange{link: link, server: p.Servers[link][0].Address, from: from, to: to}
		if !slices.Contains(list, change) {
			list = append(list, change)
		}
	}
	return list
}

// outdatedNetworks returns the networks of the plugin's driver that lease addresses of the former subnet.
func (f Facts) outdatedNetworks(p Plugin, change subnetChange) (list []engine.Network) {
	if f.Engine == nil {
		return nil
	}
	for _, own := range p.Networks {
		n, _ := f.weftNetwork(own.ID)
		inSubnet := slices.ContainsFunc(own.Subnets, func(s status.Subnet) bool { return s.Pool == change.from })
		if inSubnet && own.Link == change.link && n.IPAM.Options["dhcp"] != "" {
			list = append(list, n)
		}
	}
	return list
}

// attachment is a container with its endpoint on one network.
type attachment struct {
	container engine.Container
	endpoint  engine.Endpoint
}

// readOutdatedAttachments queries the engine for the containers of the networks that have to be created again.
func (f Facts) readOutdatedAttachments(ctx context.Context, p Plugin) (map[string][]attachment, error) {
	byNetwork := map[string][]attachment{}
	var errs []error
	for _, change := range p.subnetChanges() {
		for _, n := range f.outdatedNetworks(p, change) {
			list, err := f.readAttachments(ctx, n)
			if err != nil {
				errs = append(errs, err)
				continue
			}
			byNetwork[n.ID] = list
		}
	}
	return byNetwork, errors.Join(errs...)
}

func (f Facts) readAttachments(ctx context.Context, n engine.Network) (list []attachment, err error) {
	var ids []string
	for _, c := range f.Engine.Containers {
		if c.AttachedTo(n.Name) {
			ids = append(ids, c.ID)
		}
	}
	var containers []engine.Container
	if _, err := f.Client.Inspect(ctx, engine.Containers, ids, &containers); err != nil {
		return nil, fmt.Errorf("containers of network %s: %w", n.Name, err)
	}
	if _, err := f.Client.ReadFixedMACs(ctx, containers); err != nil {
		return nil, fmt.Errorf("MAC addresses on network %s: %w", n.Name, err)
	}
	for _, c := range containers {
		for _, e := range c.Endpoints {
			if e.NetworkName == n.Name || e.Network == n.ID {
				e.NetworkName = n.Name
				list = append(list, attachment{c, e})
			}
		}
	}
	return list, nil
}

// checkDHCPSubnets finds networks whose LAN has a new router with another subnet.
func checkDHCPSubnets(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, change := range p.subnetChanges() {
			finding := health.DHCPOtherSubnet.Of("interface "+change.link, "%s offers %s, not %s", change.server, change.to, change.from)
			networks := f.outdatedNetworks(p, change)
			if len(networks) == 0 {
				list = append(list, finding.Doing("create the network again with --subnet %s", change.to))
			}
			for _, n := range networks {
				finding.Subject = "network " + n.Name
				finding.Do = f.adviseNewSubnet(p, n, change)
				list = append(list, finding.About(n.ID))
			}
		}
	}
	return list
}

// adviseNewSubnet returns the commands that move a network to the new subnet. If they could fail halfway or lose a
// policy, it says what to do by hand instead.
func (f Facts) adviseNewSubnet(p Plugin, n engine.Network, change subnetChange) string {
	attachments, known := p.outdated[n.ID]
	manual := manualChanges(p, n, attachments, change)
	line := strings.Join(f.recreateCommands(n, attachments, change.to), " && ")
	standalone := n.Scope == "local" && n.Labels.ComposeProject == ""
	if known && standalone && len(manual) == 0 && terminal.Printable(line) == line {
		return "if that server is the LAN's new router, this deletes the network with its reservations, " +
			"and connects its containers to a new one: " + line
	}
	advice := fmt.Sprintf("create the network again with --subnet %s, and then its containers", change.to)
	if len(manual) > 0 {
		advice += "; carry over or adapt " + strings.Join(manual, ", ")
	}
	return advice
}

// manualChanges lists the settings of a network that cannot simply be repeated in the new subnet.
func manualChanges(p Plugin, n engine.Network, attachments []attachment, change subnetChange) []string {
	list := slices.Concat(optionsWithAddress(n.Options, change.from), optionsWithAddress(n.IPAM.Options, change.from))
	if slices.ContainsFunc(p.Networks, func(own status.Network) bool { return own.ID == n.ID && own.PolicyByCommand }) {
		list = append(list, "the policy from weft policy set")
	}
	if parent := n.Options["parent"]; parent != "" && parent != change.link {
		list = append(list, "option parent")
	}
	if n.EnableIPv6 {
		list = append(list, "the IPv6 subnet")
	}
	if slices.ContainsFunc(n.IPAM.Config, func(s engine.Subnet) bool { return len(s.AuxiliaryAddresses) > 0 }) {
		list = append(list, "the auxiliary addresses")
	}
	if slices.ContainsFunc(n.IPAM.Config, func(s engine.Subnet) bool { return s.IPRange != "" }) {
		list = append(list, "--ip-range")
	}
	if p.hasAddedPorts(n.ID) {
		list = append(list, "the ports from weft publish")
	}
	for _, a := range attachments {
		if a.endpoint.FixedMAC != "" {
			list = append(list, "the MAC address of "+a.container.Name)
		}
		if a.endpoint.IPAMConfig.IPv4Address != "" {
			list = append(list, "the fixed address of "+a.container.Name)
		}
		for _, option := range optionsWithAddress(a.endpoint.DriverOpts, change.from) {
			list = append(list, option+" of "+a.container.Name)
		}
	}
	return list
}

// hasAddedPorts reports whether an endpoint of a network has a port from `weft publish`.
func (p Plugin) hasAddedPorts(network string) bool {
	added := func(port status.Port) bool { return port.Added }
	return slices.ContainsFunc(p.Endpoints, func(e status.Endpoint) bool {
		return e.Network == network && slices.ContainsFunc(e.Ports, added)
	})
}

var ipv4Pattern = lazyregexp.New(`\d+(\.\d+){3}`)

// optionsWithAddress names the options whose value has an address of a subnet.
func optionsWithAddress(options map[string]string, subnet netip.Prefix) (list []string) {
	inSubnet := func(text string) bool {
		a, err := netip.ParseAddr(text)
		return err == nil && subnet.Contains(a)
	}
	for _, key := range slices.Sorted(maps.Keys(options)) {
		if slices.ContainsFunc(ipv4Pattern().FindAllString(options[key], -1), inSubnet) {
			list = append(list, "option "+key)
		}
	}
	return list
}

// recreateCommands returns the commands that create a network again in a subnet. Stopped containers are reconnected
// too, because they refer to the network by its ID.
func (f Facts) recreateCommands(n engine.Network, attachments []attachment, subnet netip.Prefix) (commands []string) {
	docker := func(args ...string) { commands = append(commands, steps.Line("docker", args...)) }
	for _, a := range attachments {
		docker("network", "disconnect", n.Name, a.container.Name)
	}
	docker("network", "rm", n.Name)
	docker(createArgs(n, subnet)...)
	for _, a := range attachments {
		docker(a.endpoint.ConnectArgs(a.container.Name)...)
	}
	for _, a := range attachments {
		if f.causedByWeft(f.Stopped[a.container.ID].State.Error) {
			docker("start", a.container.Name)
		}
	}
	return commands
}

func createArgs(n engine.Network, subnet netip.Prefix) []string {
	args := []string{"network", "create", "-d", n.Driver, "--ipam-driver", n.IPAM.Driver, "--subnet", subnet.String()}
	if n.Internal {
		args = append(args, "--internal")
	}
	for _, option := range keyValues(n.Options) {
		args = append(args, "-o", option)
	}
	for _, option := range keyValues(n.IPAM.Options) {
		args = append(args, "--ipam-opt", option)
	}
	return append(args, n.Name)
}

func keyValues(options map[string]string) (list []string) {
	for _, key := range slices.Sorted(maps.Keys(options)) {
		list = append(list, key+"="+options[key])
	}
	return list
}
