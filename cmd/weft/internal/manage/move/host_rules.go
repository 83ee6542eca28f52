package move

import (
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/driver/record"
)

// nameBridge gives the new bridge a name that the host's rules match, unless the user has typed one.
func (p *NetworkPlan) nameBridge() {
	if p.move.Changes.hasAny(record.OptionBridgeName, "bridge") {
		return
	}
	name, note := p.options.BridgeNameOnWeft(p.From.compared())
	if name != "" {
		p.To.Options[record.OptionBridgeName] = name
	}
	if note != "" {
		p.notes = append(p.notes, note)
	}
}

// keepAddresses lets the running containers keep their addresses, if a rule of the host names one.
func (p *NetworkPlan) keepAddresses() {
	old := p.move.Baseline.Networks[p.name()]
	if !p.resumed {
		var rule string
		old.Kept, rule = p.options.AddressesToKeep(p.containers, old, p.To.compared())
		if rule != "" {
			p.notes = append(p.notes, compare.KeptAddressesNote(p.name(), rule))
			p.move.Baseline.Networks[p.name()] = old
		}
	}
	if !p.keepsAddresses() {
		return
	}
	if fixed, found := p.From.Labels[addressesLabel]; found { // The way back has left it out.
		p.To.Labels[addressesLabel] = fixed
	}
	p.fixAddresses()
}

func (p *NetworkPlan) keepsAddresses() bool { return p.move.keepsAddresses(p.name()) }
