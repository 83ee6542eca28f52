package compare

import (
	"fmt"
	"os"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// engineChanges predicts what changes because weft's bridges do not follow a setting of dockerd.
func (sc Scope) engineChanges(containers []engine.Container, before, after Networks) (list []Change) {
	e := sc.Engine
	for _, name := range sc.Moved(before, after) {
		n := after[name]
		if before[name].Driver != "bridge" || n.Egress() != "driver" {
			continue
		}
		add := func(effect Effect, setting, result string) {
			text := fmt.Sprintf("%s does not follow Docker's %s, so %s", name, setting, result)
			list = append(list, Change{text, text, effect})
		}
		unfiltered := e.IPTables.Off || e.IP6Tables.Off && n.EnableIPv6
		if unfiltered && (n.reachesOutside() || !n.Enabled(record.OptionHostFirewall, false)) {
			add(Opens, "iptables=false or ip6tables=false", "weft masquerades, and ports bypass the host's firewall; --egress engine avoids that")
		}
		if e.IPForward.Off {
			add(effectOf(!hostForwards(), false), "ip-forward=false", "weft turns forwarding on")
		}
		if e.UserlandProxy.Off && !n.EnableIPv6 && n.Options[plugin.OptionHostBinding] == "" && hostHasIPv6() && sc.hasUnobservedPorts(containers, name, after) {
			add(Opens, "userland-proxy=false", "its ports answer on IPv6 too; write 0.0.0.0 before each port")
		}
		if e.AllowDirectRouting || e.AcceptMark != "" {
			add(Closes, "allow-direct-routing or bridge-accept-fwmark", "other hosts no longer reach the containers' own addresses")
		}
	}
	return list
}

// hasUnobservedPorts reports whether a service that does not run publishes a port on all addresses through a network.
func (sc Scope) hasUnobservedPorts(containers []engine.Container, network string, after Networks) bool {
	members := sc.members(containers)
	return slices.ContainsFunc(sc.Services, func(s Service) bool {
		runs := func(c member) bool { return c.Name == s.Name && c.State.Running }
		return s.PublishesOnAll && s.GatewayNetwork(after) == network && !slices.ContainsFunc(members, runs)
	})
}

func hostForwards() bool {
	value, err := os.ReadFile("/proc/sys/net/ipv4/ip_forward")
	return err == nil && string(value) != "0\n" // weft writes 2
}
