package mode

import (
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// externalElements returns the elements for traffic between the network and other networks: masquerading or a fixed
// source address, the gateway modes, reply=same and masquerade_bridges.
func (Bridge) externalElements(n record.Network, br string) []datapath.Element {
	if n.Options.Egress != record.EgressDriver {
		return nil
	}
	var out []datapath.Element
	for _, s := range n.Subnets {
		f := record.FamilyOf(s.Pool.Addr())
		if n.Options.Reply == record.ReplySame {
			out = append(out, datapath.Element{Set: datapath.SetReply, Link: br, Net: f.All()}, datapath.Element{Set: datapath.SetHome, Net: s.Pool, Link: br})
		}
		mode := n.Options.Gateway(f)
		if mode != record.GatewayNAT && mode != record.GatewayUnprotected {
			continue
		}
		switch to := n.Options.Host(f); {
		case !n.Options.Masquerade:
		case to.IsValid():
			out = append(out, datapath.Element{Set: datapath.SetSNAT, Net: s.Pool, To: to})
		default:
			out = append(out, datapath.Element{Set: datapath.SetMasquerade, Net: s.Pool})
		}
		if n.Options.Bridge != "" {
			// Traffic that stays on the existing bridge's LAN is not masqueraded.
			out = append(out, datapath.Element{Set: datapath.SetHome, Net: s.Pool, Link: br})
		} else {
			out = append(out, datapath.Element{Set: datapath.SetHairpin, Net: s.Pool, Link: br})
		}
	}
	for _, f := range record.Families {
		if !n.Has(f) {
			continue
		}
		if n.Options.Reply == record.ReplyBridges && n.Options.Bridge == "" { // An existing bridge masquerades all clients.
			out = append(out, datapath.Element{Set: datapath.SetMasqueradeBridges, Link: br, Net: f.All()})
		}
		switch n.Options.Gateway(f) {
		case record.GatewayUnprotected:
			out = append(out, datapath.Element{Set: datapath.SetOpen, Link: br, Net: f.All()})
		case record.GatewayRouted:
			out = append(out, datapath.Element{Set: datapath.SetRouted, Link: br, Net: f.All()})
		case record.GatewayNAT, record.GatewayIsolated:
		}
	}
	return out
}
