package netmove

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/plugin"
)

// dockersIPAM is the name of Docker's own IPAM driver.
const dockersIPAM = "default"

// planTarget defines the new network, and notes what it lacks.
func (p *Plan) planTarget(ctx context.Context) (err error) {
	if p.resumed { // An update may have got other changes.
		return p.planUpdate()
	}
	p.move.Baseline.Networks, err = compare.ListNetworks(ctx, p.options.Docker)
	if err != nil {
		return err
	}
	if p.Updates() {
		p.move.Baseline.Networks[p.name()] = p.move.From.compared()
		return p.planUpdate()
	}
	for _, c := range p.containers {
		p.move.From.completeSubnets(c.Endpoint(p.name()))
	}
	p.move.Baseline.Networks[p.name()] = p.move.From.compared()
	if p.options.Undo {
		p.move.To = p.move.From.onDocker()
		p.keepAddresses()
		p.noteLostState(ctx)
	} else if err := p.planOnWeft(ctx); err != nil {
		return err
	}
	p.noteDifferences()
	p.planAllowedAddresses(ctx)
	p.noteLANAddresses(p.move.networksWith(p.move.To))
	return nil
}

func (p *Plan) planOnWeft(ctx context.Context) error {
	if p.beforeDocker29() && p.move.From.needsRouter() && p.move.From.IPAM.Driver == dockersIPAM {
		p.move.From.assumeGateways()
	}
	p.move.To = p.move.Changes.apply(p.move.From.onWeft(p.options.Driver))
	p.options.Egress = cmp.Or(p.options.Egress, input.Keyword(p.move.Changes.Options["egress"]))
	if onLAN(p.move.From.compared()) {
		p.fixAddresses()
	}
	p.keepAddresses()
	p.nameBridge()
	p.keepSourceAddresses(ctx)
	if err := p.chooseEgress(); err != nil {
		return err
	}
	if err := p.checkPortReaders(); err != nil {
		return err
	}
	if err := p.move.To.checkOptions(); err != nil {
		return err
	}
	return p.checkDivertedPorts()
}

// onWeft returns weft's equivalent of one of Docker's networks.
func (n network) onWeft(driver string) network {
	to := n.successor()
	to.Driver = driver
	to.Options = n.compared().WeftOptions()
	maps.Copy(to.Options, n.compared().ExplicitDefaults())
	if n.IPAM.Driver == dockersIPAM {
		to.IPAM.Driver = driver
		to.IPAM.Options = nil // Docker's IPAM ignores them.
	}
	hasGateway := slices.ContainsFunc(n.IPAM.Config, func(s engine.Subnet) bool { return s.Gateway != "" })
	if n.needsRouter() && !hasGateway { // weft would take the host's router.
		to.Options["egress"] = "none"
	}
	if to.Options[record.OptionBridgeName] != "" && !n.Internal { // On a bridge of the user's, weft's default is false.
		to.Options[plugin.OptionMasquerade] = cmp.Or(to.Options[plugin.OptionMasquerade], "true")
	}
	return to
}

// onDocker returns Docker's equivalent of one of weft's networks.
func (n network) onDocker() network {
	to := n.successor()
	to.Driver = n.compared().Mode()
	if samePlugin(n.IPAM.Driver, n.Driver) {
		to.IPAM.Driver = dockersIPAM
	}
	maps.DeleteFunc(to.Options, func(option, _ string) bool {
		ofLAN := slices.Contains([]string{"parent", "macvlan_mode", "ipvlan_mode", "ipvlan_flag"}, option)
		return !ofLAN && !strings.HasPrefix(option, plugin.OptionPrefix)
	})
	if onLAN(n.compared()) && to.Options[plugin.OptionAdvertiseCount] == plugin.NoAnnouncements {
		delete(to.Options, plugin.OptionAdvertiseCount) // Without the option, Docker announces the addresses again.
	}
	delete(to.Labels, addressesLabel)
	return to
}

// keepSourceAddresses adds the options that replace the host's rules for SNAT, unless the user has typed them.
func (p *Plan) keepSourceAddresses(ctx context.Context) {
	options, notes := p.options.SourceOptions(ctx, p.name(), p.containers, p.move.Baseline.Networks, p.move.networksWith(p.move.To))
	if !p.move.Changes.hasAny(slices.Collect(maps.Keys(options))...) {
		maps.Copy(p.move.To.Options, options)
		p.notes = append(p.notes, notes...)
	}
}

// chooseEgress lets Docker publish the ports if a proxy reads them there. If that loses something, the user chooses.
func (p *Plan) chooseEgress() error {
	name := p.name()
	plain := p.move.networksWith(p.move.To.successor())
	reason, needed := p.options.EngineEgressReasons([]string{name}, plain, p.options.Egress)[name]
	if needed || p.options.Egress == "engine" && plain[name].Mode() == record.ModeBridge && !plain[name].Internal {
		compare.SetEngineEgress(p.move.To.Options)
	}
	if !needed || p.options.Egress != "" {
		return nil
	}
	losses := p.options.EngineEgressLosses(name, p.move.Baseline.Networks, plain, p.move.networksWith(p.move.To))
	note, err := compare.EngineEgressNote(name, reason, losses)
	p.notef("%s", note)
	return err
}

// networksWith returns the engine's networks, with n in place of the original.
func (j journal) networksWith(n network) compare.Networks {
	networks := maps.Collect(maps.All(j.Baseline.Networks))
	networks[n.Name] = n.compared()
	return networks
}
