package compare

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// listeners has the host's addresses at which each port of a container, such as 80/tcp, is published.
type listeners map[string][]string

// add records an address of a port. The addresses stay sorted.
func (l listeners) add(port, addr string) {
	l[port] = append(l[port], addr)
	slices.Sort(l[port])
	l[port] = slices.Compact(l[port])
}

// publishedPorts returns the ports that weft publishes, by endpoint ID. It returns nil if the plugin does not tell.
func (sc Scope) publishedPorts(ctx context.Context) map[string][]status.Port {
	if sc.Endpoints == nil {
		return nil
	}
	endpoints, err := sc.Endpoints(ctx)
	if err != nil && len(endpoints) == 0 {
		return nil
	}
	ports := map[string][]status.Port{}
	for _, e := range endpoints {
		ports[e.ID] = e.Ports
	}
	return ports
}

// listenersOf returns the ports that Docker or weft publishes for the container, or nil if they are not known.
func listenersOf(c engine.Container, byWeft map[string][]status.Port) listeners {
	l := listeners{}
	for port, bindings := range c.Ports {
		for _, b := range bindings {
			if b.HostPort != "" {
				l.add(port, b.HostIP)
			}
		}
	}
	if len(l) == 0 && byWeft == nil {
		return nil
	}
	for _, endpoint := range c.Endpoints {
		for _, port := range byWeft[endpoint.ID] {
			host, err := netip.ParseAddrPort(port.Host)
			if err != nil || port.Added {
				continue
			}
			for offset := range int(port.More) + 1 {
				l.add(fmt.Sprintf("%d/%s", int(port.Container.Port())+offset, port.Proto), host.Addr().String())
			}
		}
	}
	return l
}

// requestedPorts returns the ports of -p, and those of -P.
func (c member) requestedPorts() engine.PortMap {
	ports := engine.PortMap{}
	if c.HostConfig.PublishAllPorts {
		for port := range c.Config.ExposedPorts {
			ports[port] = []struct{ HostIP, HostPort string }{{}}
		}
	}
	maps.Copy(ports, c.HostConfig.PortBindings)
	return ports
}

// predictPorts compares the addresses at which ports listen now with those that weft will use.
func (sc Scope) predictPorts(baseline Baseline, containers []engine.Container, after Networks) (list []Change) {
	before := baseline.Networks
	for _, c := range sc.members(containers) {
		name := c.service.GatewayNetwork(after)
		n := after[name]
		routed := n.Options[plugin.OptionGateway4] == "routed" || n.Options[plugin.OptionGateway6] == "routed" // It needs no listener.
		if n.BuiltIn() || n.Driver == before[name].Driver || routed {
			continue
		}
		predicted := listeners{}
		for port, bindings := range c.requestedPorts() {
			for _, b := range bindings {
				addr := cmp.Or(b.HostIP, n.Options[plugin.OptionHostBinding], "0.0.0.0")
				predicted.add(port, addr)
				if b.HostIP == "" && addr == "0.0.0.0" {
					predicted.add(port, "::")
				}
			}
		}
		present := baseline.Replicas[c.Name].Ports
		if present == nil && before[c.service.GatewayNetwork(before)].ignoresPorts() {
			present = listeners{}
		}
		for _, moved := range portChanges(c.Name, present, predicted) {
			moved.Text += "; write the address before each port, or remove the port"
			list = append(list, moved)
		}
	}
	return list
}

// portChanges compares the listeners of a service. Ports that change in the same way share a line.
func portChanges(service string, old, now listeners) (list []Change) {
	if old == nil || now == nil {
		return nil
	}
	hasIPv6 := hostHasIPv6()
	unreachable := func(addr string) bool { return addr == "::" && !hasIPv6 }
	all := slices.Concat(sortedKeys(old), sortedKeys(now))
	slices.Sort(all)
	ports, effects := map[string][]string{}, map[string]Effect{}
	for _, port := range slices.Compact(all) {
		from := slices.DeleteFunc(slices.Clone(old[port]), unreachable)
		to := slices.DeleteFunc(slices.Clone(now[port]), unreachable)
		if slices.Equal(from, to) {
			continue
		}
		how := fmt.Sprintf("at %s instead of %s", addressList(to), addressList(from))
		ports[how] = append(ports[how], port)
		gains := slices.ContainsFunc(to, func(addr string) bool { return !listensAt(from, addr) })
		loses := slices.ContainsFunc(from, func(addr string) bool { return !listensAt(to, addr) })
		effects[how] = effectOf(gains, loses)
	}
	for _, how := range sortedKeys(ports) {
		text := fmt.Sprintf("%s publishes %s %s", service, strings.Join(ports[how], ", "), how)
		change := Change{text, text, effects[how]} // Journals store the subject, so only the text is reworded.
		change.Text = strings.Replace(text, " instead of no address", ", and did not before", 1)
		list = append(list, change)
	}
	return list
}

func addressList(addrs []string) string { return cmp.Or(strings.Join(addrs, " and "), "no address") }

// listensAt reports whether a list has an address, or the wildcard of its IP family.
func listensAt(addrs []string, addr string) bool {
	wildcard := "0.0.0.0"
	if strings.Contains(addr, ":") {
		wildcard = "::"
	}
	return slices.Contains(addrs, addr) || slices.Contains(addrs, wildcard)
}

// hostHasIPv6 reports whether the host has any IPv6 address.
func hostHasIPv6() bool {
	addrs, err := os.ReadFile("/proc/thread-self/net/if_inet6")
	return err == nil && len(addrs) > 0
}
