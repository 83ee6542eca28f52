package move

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
func (p *NetworkPlan) planTarget(ctx context.Context) (err error) {
	if p.resumed { // An update may have got other changes.
		return p.planUpdate()
	}
	p.move.Baseline.Networks, err = compare.ListNetworks(ctx, p.options.Docker)
	if err != nil {
		return err
	}
	if p.Updates() {
		p.move.Baseline.Networks[p.name()] = p.From.compared()
		return p.planUpdate()
	}
	for _, c := range p.containers {
		p.From.completeSubnets(c.Endpoint(p.name()))
	}
	p.move.Baseline.Networks[p.name()] = p.From.compared()
	if p.options.Undo {
		p.To = p.From.onDocker()
		p.keepAddresses()
		p.noteLostState(ctx)
	} else if err := p.planOnWeft(ctx); err != nil {
		return err
	}
	p.noteDifferences()
	p.planAllowedAddresses(ctx)
	p.noteLANAddresses(p.move.networksAfter())
	return nil
}

func (p *NetworkPlan) planOnWeft(ctx context.Context) error {
	if p.beforeDocker29() && p.From.needsRouter() && p.From.IPAM.Driver == dockersIPAM {
		p.From.assumeGateways()
	}
	p.To = p.move.Changes.apply(p.From.onWeft(p.request.Driver))
	p.request.Egress = cmp.Or(p.request.Egress, input.Keyword(p.move.Changes.Options["egress"]))
	if onLAN(p.From.compared()) {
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
	if err := p.To.checkOptions(); err != nil {
		return err
	}
	return cmp.Or(p.checkEndpointOptions(), p.checkDivertedPorts())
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
func (p *NetworkPlan) keepSourceAddresses(ctx context.Context) {
	options, notes := p.options.SourceOptions(ctx, p.name(), p.containers, p.move.Baseline.Networks, p.move.networksAfter())
	if !p.move.Changes.hasAny(slices.Collect(maps.Keys(options))...) {
		maps.Copy(p.To.Options, options)
		p.notes = append(p.notes, notes...)
	}
}

// chooseEgress lets Docker publish the ports if a proxy reads them there. If that loses something, the user chooses.
func (p *NetworkPlan) chooseEgress() error {
	name := p.name()
	plain := p.move.networksAfter()
	plain[name] = p.To.successor().compared()
	reason, needed := p.options.EngineEgressReasons([]string{name}, plain, p.request.Egress)[name]
	if needed || p.request.Egress == "engine" && plain[name].Mode() == record.ModeBridge && !plain[name].Internal {
		compare.SetEngineEgress(p.To.Options)
	}
	if !needed || p.request.Egress != "" {
		return nil
	}
	losses := p.options.EngineEgressLosses(name, p.move.Baseline.Networks, plain, p.move.networksAfter())
	note, err := compare.EngineEgressNote(name, reason, losses)
	p.notef("%s", note)
	p.notes = append(p.notes, p.options.EngineEgressClosings(name, plain)...)
	return err
}
