package project

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/driver/record"
)

// planWayBack plans what the bridges of --undo get beyond their files: the subnets and the names that are in use. If one
// gets its subnets, all do, since an automatic subnet could take the place of a fixed one.
func (p *Plan) planWayBack() {
	if !p.options.Undo {
		return
	}
	before := p.networksBefore()
	amendments := map[string]network{}
	needed := false
	for _, key := range p.movingKeys() {
		name := p.config.networkName(key)
		old := before[name]
		if !p.returnsToBridge(name) || old.BuiltIn() {
			continue
		}
		var added network
		if len(p.config.Networks[key].IPAM.Config) == 0 {
			for _, subnet := range old.Subnets() {
				added.IPAM.Config = append(added.IPAM.Config, map[string]any{"subnet": subnet.String()})
				needed = needed || p.guestWithFixedAddress(subnet) != ""
			}
		}
		kept, rule := p.addressesToKeep(key, p.predictNetwork(key, added))
		p.setKept(name, kept)
		if rule != "" {
			p.notef("%s That lasts until Compose recreates them; ipv4_address in your file makes it permanent.", compare.KeptAddressesNote(name, rule))
		}
		if bridge := p.bridgeToRestore(old, p.predictNetwork(key, network{})); bridge != "" {
			added.Options = map[string]string{record.OptionBridgeName: bridge}
			p.notef("The bridge of %s keeps the name %s until the next down, because a rule of the host uses it.", name, bridge)
		}
		needed = needed || len(kept) > 0 || added.Options != nil
		if added.IPAM.Config != nil || added.Options != nil {
			amendments[key] = added
		}
	}
	if needed {
		p.added = amendments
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
	if p.compose.v1 || chosenByWeft || chosenByUser || !p.scope().NeedsBridgeName(old, now) {
		return ""
	}
	return old.BridgeName()
}
