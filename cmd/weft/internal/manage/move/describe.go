package move

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
)

// NeedsConsent reports whether a move to weft may change a path, so that a person has to agree. Only an opening counts in
// an update, which closes what the user has typed, and in a repeated run, whose containers may be down.
func (p *NetworkPlan) NeedsConsent() bool {
	return !p.options.Undo && compare.AnyNeedsConsent(p.notes, p.Updates() || p.resumed)
}

// Describe returns the lines that the user reads before agreeing.
func (p *NetworkPlan) Describe() []string {
	if p.unchanged {
		return []string{fmt.Sprintf("Nothing to do: the network %s has these settings already.", p.name())}
	}
	if p.Empty() {
		return []string{fmt.Sprintf("Nothing to do: the network %s uses %s already.", p.name(), p.From.driverText())}
	}
	lines := []string{fmt.Sprintf("The network %s moves to %s. No container is recreated.", p.name(), p.destination().driverText())}
	if p.Updates() {
		lines[0] = fmt.Sprintf("The network %s is created again. No container is recreated.", p.name())
	}
	if !p.reverses() {
		lines = append(lines, p.move.Changes.describe(p.From)...)
	}
	return compare.PathChangesLast(append(lines, p.DescribeContainers()...))
}

func (p *NetworkPlan) destination() network { return p.side(!p.reverses()) }

// predict notes the changes, except those that the user has typed, or has agreed to in an earlier run.
func (p *NetworkPlan) predict(ctx context.Context) error {
	baseline := &p.move.Baseline
	notes, err := p.options.Predict(ctx, baseline, p.containers, baseline.Networks, p.move.networksAfter())
	for _, note := range notes {
		isAbout := func(option string) bool { return compare.IsOptionNote(note, p.name(), option) }
		isSame := func(agreed string) bool { return compare.SameChange(agreed, note) }
		if !slices.ContainsFunc(p.move.Agreed, isSame) && !slices.ContainsFunc(p.move.Changes.keys(), isAbout) {
			p.notes = append(p.notes, note)
			p.move.Agreed = append(p.move.Agreed, note)
		}
	}
	return err
}

// noteDifferences tells of the differences that the comparison does not cover.
func (p *NetworkPlan) noteDifferences() {
	from, to := p.From, p.To
	addedByWeft := []string{record.OptionMode, record.OptionMasqueradeBridges, plugin.OptionAdvertiseCount}
	for _, option := range slices.Sorted(maps.Keys(from.Options)) {
		typed := p.move.Changes.hasAny(option) || option == plugin.OptionMTU && p.move.Changes.hasAny("mtu")
		if _, stays := to.Options[option]; !stays && !typed && !slices.Contains(addedByWeft, option) {
			p.notef("The option %s=%s is left out: Docker's driver ignores it.", option, from.Options[option])
		}
	}
	if template := from.ConfigFrom.Network; template != "" {
		p.notef("%s gets its own copy of the settings of %s.", from.Name, template)
	}
	p.noteVLAN()
	if p.lacksHostAccess() {
		p.notef("As before, the network does not let this host reach its containers. To change that, add -o host_access=true.")
	}
	switch from.compared().Mode() {
	case record.ModeMacvlan:
		p.notef("MAC addresses that you have not chosen change.")
	case record.ModeBridge:
		if p.keepsAddresses() {
			p.notef("Host ports that you have not chosen may change.")
		} else {
			p.notef("Addresses and host ports that you have not chosen may change.")
		}
	}
	if from.Driver != record.ModeBridge {
		return
	}
	if to.compared().Egress() == "driver" {
		p.notef("`weft ps` will show the published ports, but `docker ps` will not. If a program reads them there, add --egress engine.")
	}
}

// noteRandomPorts names the running containers whose host ports are chosen at each start.
func (p *NetworkPlan) noteRandomPorts() {
	for _, c := range p.containers {
		random := c.HostConfig.PublishAllPorts
		for _, bindings := range c.HostConfig.PortBindings {
			for _, b := range bindings {
				random = random || b.HostPort == "" || b.HostPort == "0" || strings.Contains(b.HostPort, "-")
			}
		}
		if random && c.State.Running {
			p.notef("The host ports of %s that you have not chosen may change.", c.Name)
		}
	}
}

func (p *NetworkPlan) noteVLAN() {
	if parent := p.From.Options["parent"]; strings.Contains(parent, ".") {
		p.notef("If the driver has created %s, it is created again. Addresses and interfaces that you have put on it are then lost.", parent)
	}
}

// lacksHostAccess reports whether a LAN network moves to weft, and the user has not decided about host_access.
func (p *NetworkPlan) lacksHostAccess() bool {
	return !p.options.Undo && p.To.needsRouter() && p.destination().Options["host_access"] == ""
}

// noteLostState names what weft's commands have added to a network that leaves weft.
func (p *NetworkPlan) noteLostState(ctx context.Context) {
	for _, n := range p.request.PluginNetworks(ctx) {
		if n.ID != p.From.ID {
			continue
		}
		if n.PolicyByCommand {
			p.notef("%s%s loses the policy of weft policy set", compare.Opens, p.name())
		}
		for _, container := range slices.Sorted(maps.Keys(n.SavedPorts)) {
			p.notef("%s%s loses its ports of weft publish", compare.Closes, container)
		}
	}
}

func (p *NetworkPlan) conclusion() []string {
	next := "Next: " + p.options.Sudo + "weft ps"
	if p.Updates() {
		return []string{fmt.Sprintf("The network %s is updated.", p.name()), next}
	}
	done := fmt.Sprintf("The network %s now uses %s.", p.name(), p.destination().driverText())
	if p.options.Undo {
		return []string{done, "Next: docker ps"}
	}
	lines := []string{done + " To go back: " + p.move.command(p.options.Sudo, true)}
	if p.lacksHostAccess() {
		access := Changes{Options: map[string]string{"host_access": "true"}}
		lines = append(lines, "For this host to reach the containers: "+p.options.Sudo+p.updateCommand(access))
	}
	return append(lines, next)
}
