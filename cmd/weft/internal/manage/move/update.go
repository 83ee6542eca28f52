package move

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/handover"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/ipam/options"
)

// An update is a move from weft to weft.

// readUpdate completes Docker's definition of the network with what only the plugin knows, and applies the changes.
func (p *NetworkPlan) readUpdate(ctx context.Context) error {
	from := &p.From
	switch {
	case from.Scope != "local":
		return fmt.Errorf("network %s belongs to a swarm; create another network, and move the services there", from.Name)
	case !samePlugin(from.Driver, p.request.Driver):
		return p.otherDriverError(ctx)
	case p.move.Changes.IsZero():
		return fmt.Errorf("network %s: no change is given; add -o KEY=VALUE or --ipv6", from.Name)
	}
	changed := p.move.Changes.differingFrom(*from)
	export, err := p.export(ctx, handover.ExportRequest{Network: from.ID, Changed: changed})
	if err != nil {
		return err
	}
	networks := p.request.PluginNetworks(ctx)
	i := slices.IndexFunc(networks, func(n status.Network) bool { return n.ID == from.ID })
	if export == nil || i < 0 {
		return fmt.Errorf("network %s: the plugin does not know it; see weft doctor", from.Name)
	}
	from.Options = from.successor().Options // Docker may report null.
	handover.SetOptions(from.Options, export.Defaults)
	handover.SetOptions(from.Options, export.Overrides)
	from.takeSubnets(networks[i].Subnets)
	p.move.Handover = &export.State
	p.move.UnsavedPorts = export.UnsavedPorts
	if err := p.applyChanges(); err != nil {
		return err
	}
	p.noteEffects(networks[i])
	p.unchanged = maps.EqualFunc(from.Options, p.To.Options, sameValue) && from.EnableIPv6 == p.To.EnableIPv6
	if from.Labels[projectLabel] != "" && !p.unchanged {
		return p.composeError(export, networks[i])
	}
	if warning := networks[i].Warning; warning != "" && !endsWarning(changed, warning) {
		return fmt.Errorf("network %s: %s; correct that first, see weft doctor", from.Name, warning)
	}
	_, err = p.presentID(ctx, p.name())
	return err
}

// endsWarning reports whether a network's warning is due to one of the options that change.
func endsWarning(changed []string, warning string) bool {
	option, _, _ := strings.Cut(warning, "=")
	if strings.Contains(warning, errtext.StrictRPFilter) {
		option = "host_access"
	}
	return slices.Contains(changed, option)
}

// hostHasGateway reports whether the host takes the gateway's address of an overlay.
func (n network) hostHasGateway() bool {
	dns, _ := input.Bool(n.Options["dns"])
	return dns || n.Options["names"] != "" || n.compared().Egress() == "driver"
}

// dropRulesIfNamed removes the options of a policy from a network that names one.
func (n network) dropRulesIfNamed() {
	if n.Options[record.OptionPolicyName] != "" {
		maps.DeleteFunc(n.Options, func(key, _ string) bool { return record.IsPolicyOption(key) })
	}
}

// noteEffects tells what follows from the changes for the containers.
func (p *NetworkPlan) noteEffects(n status.Network) {
	if egress := p.To.compared().Egress(); len(n.SavedPorts) > 0 && (egress == "engine" || egress == "none") {
		p.notef("Changes: with egress=%s, the network opens no ports of weft publish", egress)
	}
	servesNames, _ := input.Bool(p.move.Changes.Options["dns"])
	if servesNames && n.Mode == record.ModeOverlay {
		p.notef("For names across hosts, update the other hosts too.")
	}
	// With egress_allow, weft answers at any address that containers have as --dns.
	if servesNames && len(n.Subnets) > 0 && p.To.Options["egress_allow"] == "" {
		server := cmp.Or(n.Subnets[0].Gateway, "and the gateway's address")
		p.notef("To look up weft's names, existing containers must be recreated with --dns %s, unless they have it.", server)
	}
}

// applyChanges defines the new network of an update.
func (p *NetworkPlan) applyChanges() error {
	if err := cmp.Or(p.move.Changes.checkIPAMOptions(), p.move.Changes.check(p.From)); err != nil {
		return err
	}
	from := p.From
	if misreads := options.Misreads(from.IPAM.Options, ""); len(misreads) > 0 && samePlugin(from.IPAM.Driver, from.Driver) {
		return fmt.Errorf("network %s: %w; for that, remove the network, and create it again", from.Name, misreads[0])
	}
	p.To = p.move.Changes.apply(from)
	p.To.dropRulesIfNamed()
	if len(p.move.Handover.HostAddrs) > 0 && p.To.hostHasGateway() {
		return fmt.Errorf("network %s: with dns=true or egress=driver, the host has only the gateway's address; first type: %s",
			from.Name, p.options.Sudo+steps.Line("weft expose", from.Name, "--remove"))
	}
	if from.compared().HasPolicy() && from.compared().Egress() != "engine" && p.To.compared().Egress() == "engine" {
		p.notef("%swith egress=engine, the policy of %s covers neither published ports nor traffic to the outside", compare.Opens, from.Name)
	}
	err := p.To.checkOptions()
	if err == nil {
		return nil
	}
	if err := p.move.Changes.checkMode(from); err != nil {
		return err
	}
	if strings.Contains(err.Error(), errtext.Option(record.OptionHostFirewall)) { // The plugin's default may have set it.
		return fmt.Errorf("%w; -o host_firewall= removes it", err)
	}
	return err
}

func (p *NetworkPlan) otherDriverError(ctx context.Context) error {
	from := p.From
	if from.Labels[projectLabel] != "" && from.compared().BuiltIn() {
		return fmt.Errorf("network %s uses %s; in the directory of its Compose project, first type: weft migrate", from.Name, from.driverText())
	}
	if !from.compared().BuiltIn() && from.Driver != "host" && from.Driver != "null" {
		return fmt.Errorf("network %s has the driver %s; if that is weft, add --plugin %[2]s", from.Name, from.Driver)
	}
	if err := p.checkNetwork(ctx); err != nil {
		return err
	}
	command := replacement{From: from, To: network{Driver: p.request.Driver}}.moveCommand(Changes{Options: p.move.Changes.Options})
	return fmt.Errorf("network %s uses %s; to move it to weft, type: %s", from.Name, from.driverText(), p.options.Sudo+command)
}

// takeSubnets writes out the plugin's subnets and gateways. Docker shows 0.0.0.0/0 for some, and knows no new router.
func (n *network) takeSubnets(subnets []status.Subnet) {
	shown := n.IPAM.Config
	n.IPAM.Config = nil
	for _, actual := range subnets {
		s := engine.Subnet{Subnet: actual.Pool.String()}
		if i := slices.IndexFunc(shown, func(s engine.Subnet) bool { return hostrules.ParsePrefix(s.Subnet) == actual.Pool }); i >= 0 {
			s = shown[i]
		}
		if actual.Gateway == "" || actual.Pool.Overlaps(hostrules.ParsePrefix(actual.Gateway)) {
			s.Gateway = actual.Gateway
		}
		n.IPAM.Config = append(n.IPAM.Config, s)
	}
}

// planUpdate adds what depends on the containers and on the host's rules.
func (p *NetworkPlan) planUpdate() error {
	for _, c := range p.containers { // Only a new network refuses this, so the rollback would too.
		if err := record.CheckAllowedAddresses(c.Endpoint(p.name()).DriverOpts["allowed_addresses"]); err != nil {
			return fmt.Errorf("container %s: %w", c.Name, err)
		}
	}
	p.keepBridgeName()
	from := p.From.compared()
	sharesLAN := onLAN(from) || from.Options["bridge"] != ""
	if sharesLAN && p.From.IPAM.Options["dhcp"] == "" && samePlugin(p.From.IPAM.Driver, from.Driver) {
		p.fixAddresses()
	} else if !sharesLAN {
		p.keepAddresses()
	}
	p.noteVLAN()
	p.noteRandomPorts()
	p.noteLANAddresses(p.move.networksAfter())
	p.noteLostResolvers()
	return nil
}

// filtersEgress reports whether a network has egress_allow or an egress gateway.
func filtersEgress(n compare.Network) bool {
	return n.Options["egress_allow"] != "" || !slices.Contains([]string{"driver", "engine", "none"}, n.Egress())
}

// noteLostResolvers names the containers that will find no outside names. Docker forwards the queries of a container
// without --dns only if it has a default route.
func (p *NetworkPlan) noteLostResolvers() {
	after := p.move.networksAfter()
	if filtersEgress(p.From.compared()) || !filtersEgress(after[p.name()]) {
		return
	}
	hasDefaultRoute := func(e engine.Endpoint) bool {
		n := after[e.NetworkName]
		return n.Egress() != "none" && !filtersEgress(n)
	}
	for _, c := range p.containers {
		if len(c.Endpoints) > 0 && len(c.HostConfig.DNS) == 0 && !slices.ContainsFunc(c.Endpoints, hasDefaultRoute) {
			p.notef("Changes: %s will resolve no outside name, not even an allowed one, until you recreate it with --dns 1.1.1.1 "+
				"or another public address", c.Name)
		}
	}
}

// noteDrains names the containers whose `weft drain` ends with their restart.
func (p *NetworkPlan) noteDrains(ctx context.Context) error {
	endpoints, err := p.options.Endpoints(ctx)
	if err != nil {
		return err
	}
	for _, c := range p.containers {
		isDrained := func(e status.Endpoint) bool {
			isOwn := func(own engine.Endpoint) bool { return own.ID == e.ID }
			return e.Announcement == record.Drained && slices.ContainsFunc(c.Endpoints, isOwn)
		}
		if slices.ContainsFunc(endpoints, isDrained) {
			p.notef("%s%s is drained, and the restart announces it to the routers again; to keep it out, first type: %s",
				compare.Opens, c.Name, steps.Line("docker stop", c.Name))
		}
	}
	return nil
}

// keepBridgeName gives the new bridge, and that of a rollback, the present name if a rule of the host needs it.
func (p *NetworkPlan) keepBridgeName() {
	from := p.From.compared()
	name, next := from.BridgeName(), p.From.successor().compared().BridgeName()
	stopsMatching := func(m hostrules.Match) bool { return m.HasInterface(name) && !m.HasInterface(next) }
	needsName := func(r hostrules.Rule) bool { return slices.ContainsFunc(r.Matches, stopsMatching) }
	if !slices.ContainsFunc(p.options.Rules.List, needsName) {
		return
	}
	if from.Mode() != record.ModeBridge {
		p.notef("%sthe host's rules for %s stop matching, because that interface gets another name", compare.Opens, name)
		return
	}
	p.From.Options[record.OptionBridgeName] = name
	if !p.move.Changes.hasAny(record.OptionBridgeName) {
		p.To.Options[record.OptionBridgeName] = name
		p.notef("The bridge keeps the name %s, which a rule of the host uses.", name)
	}
}
