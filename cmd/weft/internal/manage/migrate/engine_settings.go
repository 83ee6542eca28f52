package migrate

import (
	"fmt"
	"os"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
)

// engineChanges predicts what changes because weft's bridges do not follow a setting of dockerd.
func (p *Plan) engineChanges(before, after networkSet) (list []change) {
	e := p.options.Engine
	for _, key := range p.config.movedKeys(before, after) {
		name := p.config.networkName(key)
		n := after[name]
		if before[name].Driver != "bridge" || n.egress() != "driver" {
			continue
		}
		add := func(opens bool, setting, effect string) {
			text := fmt.Sprintf("%s does not follow Docker's %s, so %s", name, setting, effect)
			list = append(list, change{text, text, opens})
		}
		unfiltered := e.IPTables.Off || e.IP6Tables.Off && n.EnableIPv6
		if unfiltered && (n.reachesOutside() || !n.enabled(record.OptionHostFirewall, false)) {
			add(true, "iptables=false or ip6tables=false", "weft masquerades, and ports bypass the host's firewall; --egress engine avoids that")
		}
		if e.IPForward.Off {
			add(!hostForwards(), "ip-forward=false", "weft turns forwarding on")
		}
		if e.UserlandProxy.Off && !n.EnableIPv6 && n.Options[plugin.OptionHostBinding] == "" && hostHasIPv6() && p.hasUnobservedPorts(name, after) {
			add(true, "userland-proxy=false", "its ports answer on IPv6 too; write 0.0.0.0 before each port")
		}
		if e.AllowDirectRouting || e.AcceptMark != "" {
			add(false, "allow-direct-routing or bridge-accept-fwmark", "other hosts no longer reach the containers' own addresses")
		}
	}
	return list
}

// hasUnobservedPorts reports whether a service that does not run publishes a port on all addresses through a network.
func (p *Plan) hasUnobservedPorts(network string, after networkSet) bool {
	running := replicas(p.running())
	onAll := func(published port) bool { return published.HostIP == "" }
	for name, s := range p.config.Services {
		if running[name] == 0 && p.config.gatewayNetwork(s, after) == network && slices.ContainsFunc(s.Ports, onAll) {
			return true
		}
	}
	return false
}

func hostForwards() bool {
	value, err := os.ReadFile("/proc/sys/net/ipv4/ip_forward")
	return err == nil && string(value) == "1\n"
}
