package macfilter

import (
	"fmt"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/internal/engine"
)

// virtualSwitches lists the VM vendors whose virtual switch drops unknown MAC addresses, with the remedy.
var virtualSwitches = []struct{ vendor, advice string }{
	{"VMware", "allow promiscuous mode and forged transmits in the port group, or use -o mode=ipvlan"},
	{"innotek", "set the adapter's promiscuous mode to Allow All, or use -o mode=ipvlan"},
	{"Microsoft", "enable MAC address spoofing for the adapter, or use -o mode=ipvlan"},
	{"Amazon EC2", "this cloud delivers only to addresses of its own: use -o mode=bridge or overlay"},
	{"Google", "this cloud delivers only to addresses of its own: use -o mode=bridge or overlay"},
	{"DigitalOcean", "this cloud delivers only to addresses of its own: use -o mode=bridge or overlay"},
	{"Hetzner", "this cloud delivers only to addresses of its own: use -o mode=bridge or overlay"},
	{"OpenStack", "allow the addresses in the port's allowed address pairs, or use -o mode=bridge or overlay"},
}

// HypervisorAdvice returns the remedy for the machines of a DMI vendor, or false if they are not known to filter.
func HypervisorAdvice(vendor string) (string, bool) {
	for _, s := range virtualSwitches {
		if strings.HasPrefix(vendor, s.vendor) {
			return s.advice, true
		}
	}
	return "", false
}

// Remedy says what to do about a filter behind the parent or bridge of a network. Compose and a swarm create their
// networks themselves, so these get no command.
func Remedy(n engine.Network, p Path) string {
	const allow = "allow the container's addresses in the hypervisor or at the switch port; or "
	managed := n.Labels.ComposeProject != "" || n.Scope == "swarm"
	if managed && n.Options["bridge"] != "" {
		return allow + "create the network again with -o mode=ipvlan and its bridge as the parent"
	}
	if managed {
		return allow + "create the network again with -o mode=ipvlan"
	}
	flags := append([]string{"--parent", p.Link, "-o", "mode=ipvlan"}, addressFlags(n, p)...)
	return allow + fmt.Sprintf("disconnect the containers, and connect them again after this command, "+
		"which deletes the network with its reservations and needs its other options added: docker network rm %s && %s",
		n.Name, netchange.CreateLAN(n, n.Name, flags...))
}

// addressFlags returns the flags with which a new network assigns the same addresses as one without DHCP.
func addressFlags(n engine.Network, p Path) []string {
	if n.IPAM.Options["dhcp"] != "" {
		return nil
	}
	flags := []string{"--subnet", p.Subnet.String(), "--gateway", p.Gateway.String()}
	if addresses := n.IPAM.Options["range"]; addresses != "" {
		return append(flags, "--ipam-opt", "range="+addresses)
	}
	for _, s := range n.IPAM.Config {
		if s.Subnet == p.Subnet.String() && s.IPRange != "" {
			return append(flags, "--range", s.IPRange)
		}
	}
	return append(flags, "--range", "FIRST-LAST")
}
