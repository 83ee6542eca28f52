package mode

import "github.com/weftnet/weft/driver/record"

// Switched reports whether the network has a bridge of weft's on which the host has no address, and routes nothing. The
// network's addresses then mean nothing to the host, and may be in use on other links. The network has been validated.
func Switched(n record.Network) bool {
	switch o := n.Options; {
	case o.Egress == record.EgressDriver:
		return false
	case n.Mode == record.ModeOverlay:
		return !o.DNS && n.Host.ID == ""
	default:
		return n.Mode == record.ModeBridge && o.Bridge == "" && len(gateways(n)) == 0
	}
}
