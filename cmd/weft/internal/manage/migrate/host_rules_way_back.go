package migrate

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
)

// planWayBack predicts what restoreForRules adds to the networks that Compose creates for --undo.
func (p *Plan) planWayBack() {
	if !p.options.Undo {
		return
	}
	before := p.networksBefore()
	p.added = map[string]network{}
	for _, key := range sortedKeys(p.config.Networks) {
		name := p.config.networkName(key)
		old := before[name]
		if !p.returnsToBridge(name) || old.BuiltIn() {
			continue
		}
		var added network
		if !p.config.declaresSubnet(name) {
			for _, subnet := range old.Subnets() {
				added.IPAM.Config = append(added.IPAM.Config, map[string]any{"subnet": subnet.String()})
			}
		}
		kept, rule := p.addressesToKeep(key, p.predictNetwork(key, added))
		p.setKept(name, kept)
		if rule != "" {
			p.notef("%s That lasts until Compose recreates them; ipv4_address in your file makes it permanent.", compare.KeptAddressesNote(name, rule))
		}
		bridge := p.bridgeToRestore(old, p.predictNetwork(key, network{}))
		if bridge != "" {
			added.Options = map[string]string{record.OptionBridgeName: bridge}
			p.notef("The bridge of %s keeps the name %s until the next down, because a rule of the host uses it.", name, bridge)
		}
		if len(kept) > 0 || bridge != "" {
			p.added[key] = added
		}
	}
}

// returnsToBridge reports whether a network is replaced, and is a bridge of Docker's after --undo or a rollback.
func (p *Plan) returnsToBridge(name string) bool {
	driver := p.networksBefore()[name].Driver
	if p.options.Undo {
		driver = p.networksAfter(nil)[name].Driver
	}
	return slices.Contains(p.moving, name) && driver == "bridge"
}

// bridgeToRestore returns the earlier name of a bridge, if the host's rules need it on Docker's new one, or "". A name
// that weft has chosen stays weft's. Compose 1 refuses a network with an option that its files lack.
//
// Upstream: Compose 1.29.2: compose/network.py, check_remote_network_config.
func (p *Plan) bridgeToRestore(old, now compare.Network) string {
	chosenByWeft := !old.BuiltIn() && old.Options[record.OptionBridgeName] == ""
	chosenByUser := now.Options[record.OptionBridgeName] != ""
	if p.compose.v1 || chosenByWeft || chosenByUser || !p.config.scope(p.options, p.rules).NeedsBridgeName(old, now) {
		return ""
	}
	return old.BridgeName()
}

// restoreForRules returns a step for the containers that Compose has recreated on Docker's drivers, but not started. It
// restores the addresses and bridge names that the host's rules need, since the files no longer have those.
func (p *Plan) restoreForRules(onDocker bool) steps.Step {
	before := p.networksBefore()
	bridges := slices.DeleteFunc(slices.Clone(p.moving), func(name string) bool { return !p.returnsToBridge(name) })
	needsIt := func(name string) bool {
		return len(before[name].Kept) > 0 || p.bridgeToRestore(before[name], compare.Network{Driver: "bridge"}) != ""
	}
	if !onDocker || !slices.ContainsFunc(bridges, needsIt) {
		return steps.Check(func(context.Context) error { return nil })
	}
	do := func(ctx context.Context) error {
		ctx = context.WithoutCancel(ctx)
		replaced, err := p.restoreNetworks(ctx, bridges)
		if err != nil {
			return err
		}
		return p.reconnect(ctx, bridges, replaced)
	}
	return steps.Step{Line: "# restore the addresses and bridge names that the host's rules need", Do: do}
}

// restoreNetworks creates Compose's new networks again, with the earlier subnets and bridge names. It keeps their
// labels, so that Compose finds them up to date. It removes all of them first, since one may have another's subnet.
func (p *Plan) restoreNetworks(ctx context.Context, names []string) (replaced []string, err error) {
	client := p.options.Docker
	var present []docker.Network
	if _, err := client.Inspect(ctx, engine.Networks, names, &present); err != nil {
		return nil, err
	}
	info, err := client.Info(ctx)
	if err != nil {
		return nil, err
	}
	dockerd := engine.Engine{Version: info.ServerVersion}
	before := p.networksBefore()
	var removals, creations []steps.Step
	for _, n := range present {
		old := before[n.Name]
		// Earlier engines refuse --ip in a subnet that they chose.
		takesAddresses := len(old.Kept) == 0 || p.hasDeclaredSubnet(n) || dockerd.MajorVersion() >= 29
		if n.ID == old.ID && takesAddresses || n.Driver != "bridge" {
			continue
		}
		if !p.hasDeclaredSubnet(n) {
			n.IPAM.Config = nil
			for _, subnet := range old.Subnets() {
				n.IPAM.Config = append(n.IPAM.Config, engine.Subnet{Subnet: subnet.String()})
			}
		}
		if bridge := p.bridgeToRestore(old, compare.Network{Driver: n.Driver, Options: n.Options}); bridge != "" {
			n.Options = maps.Collect(maps.All(n.Options))
			n.Options[record.OptionBridgeName] = bridge
		}
		replaced = append(replaced, n.Name)
		removals = append(removals, client.Step("network", "rm", n.ID))
		creations = append(creations, client.Step(n.CreateArgs()...))
	}
	return replaced, doAll(ctx, slices.Concat(removals, creations))
}

// hasDeclaredSubnet reports whether a network has a subnet that the project names. After a kill, the project may name
// one in weft's lines, which a rollback has taken out.
func (p *Plan) hasDeclaredSubnet(n docker.Network) bool {
	for key := range p.config.Networks {
		declared := p.predictNetwork(key, network{})
		isDeclared := func(s engine.Subnet) bool {
			return slices.Contains(declared.Subnets(), hostrules.ParsePrefix(s.Subnet))
		}
		if declared.Name == n.Name && slices.ContainsFunc(n.IPAM.Config, isDeclared) {
			return true
		}
	}
	return false
}

// reconnect replaces the endpoints of stopped containers that lack their addresses, or whose network was replaced.
func (p *Plan) reconnect(ctx context.Context, networks, replaced []string) error {
	client := p.options.Docker
	all, err := client.ListAndInspect(ctx, p.config.filter(), p.config.owns)
	if err != nil {
		return err
	}
	stopped := slices.DeleteFunc(all, func(c engine.Container) bool { return !p.config.owns(c) || c.State.Running })
	if _, err := client.ReadFixedMACs(ctx, stopped); err != nil {
		return err
	}
	before := p.networksBefore()
	var list []steps.Step
	for _, c := range stopped {
		for _, e := range c.Endpoints {
			missing := missingAddresses(e, before[e.NetworkName].Kept[replicaOf(c)])
			if !slices.Contains(networks, e.NetworkName) || len(missing) == 0 && !slices.Contains(replaced, e.NetworkName) {
				continue
			}
			for _, a := range missing {
				if a.Is4() {
					e.IPAMConfig.IPv4Address = a.String()
				} else {
					e.IPAMConfig.IPv6Address = a.String()
				}
			}
			// Compose 1 connects a container anew at its start, unless it has its short ID as an alias.
			// Upstream: Compose 1.29.2: compose/service.py, connect_container_to_networks.
			if p.compose.v1 {
				e.Aliases = append(e.Aliases, fmt.Sprintf("%.12s", c.ID))
			}
			list = append(list, client.Step("network", "disconnect", e.NetworkName, c.Name), client.ConnectStep(c.Name, e))
		}
	}
	return doAll(ctx, list)
}

// missingAddresses returns those of the addresses in whose IP family an endpoint has no fixed one.
func missingAddresses(e engine.Endpoint, addresses []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(addresses), func(a netip.Addr) bool {
		return a.Is4() && e.IPAMConfig.IPv4Address != "" || a.Is6() && e.IPAMConfig.IPv6Address != ""
	})
}

func doAll(ctx context.Context, list []steps.Step) error {
	for _, s := range list {
		if err := s.Do(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checkKeptAddresses returns an error if a rollback would start a container without the address that it has to keep.
func (p *Plan) checkKeptAddresses(ctx context.Context) error {
	before := p.networksBefore()
	if p.options.Undo || !slices.ContainsFunc(p.moving, func(name string) bool { return len(before[name].Kept) > 0 }) {
		return nil
	}
	all, err := p.options.Docker.ListAndInspect(ctx, p.config.filter(), p.config.owns)
	if err != nil {
		return err
	}
	containers := p.byReplica(all)
	for _, name := range p.moving {
		for _, replica := range sortedKeys(before[name].Kept) {
			c, found := containers[replica]
			missing := missingAddresses(c.Endpoint(name), before[name].Kept[replica])
			if found && !c.State.Running && len(missing) > 0 {
				return fmt.Errorf("the project stays stopped, because %s has lost the address %s, on which the host's rules rely", c.Name, missing[0])
			}
		}
	}
	return nil
}
