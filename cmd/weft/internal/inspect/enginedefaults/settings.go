package enginedefaults

import (
	"net/netip"

	"github.com/weftnet/weft/internal/engine"
)

// Setting is a setting of weft that follows one of Docker.
type Setting struct {
	Key, Value string
	Effect     string // Effect says what the setting does, and where it comes from.
}

// PortSettings returns the settings that keep weft's published ports as closed as those of Docker's bridges. unusable
// is a default binding that weft cannot have, or "".
func PortSettings(c engine.Config, forSwarm bool) (list []Setting, unusable string) {
	if c.IPTables.Off && !c.Rootless { // Under rootless Docker, the host's firewall sees every client anyway.
		list = append(list, Setting{"HOST_FIREWALL", "true",
			`Docker has "iptables": false, so the host's firewall decides about published ports (docs/firewall.md)`})
	}
	binding := HostBinding(c)
	if binding == "" || forSwarm { // A swarm's plugin has no bridge networks.
		return list, ""
	}
	if addr, err := netip.ParseAddr(binding); err != nil || !addr.Is4() {
		return list, binding
	}
	return append(list, Setting{"HOST_BINDING", binding, "networks publish ports on the address in Docker's default-network-opts"}), ""
}
