package explain

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// gatewayOption returns the sender's endpoint, and its network's egress option if the packet must leave through a
// gateway container.
func (f *Facts) gatewayOption() (from engine.Endpoint, option string) {
	from, _ = f.From.endpoint()
	n, _ := f.network(from.Network)
	if f.To.Kind == ThisHost || slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Contains(f.To.Addr) }) {
		return from, ""
	}
	return from, n.Options["egress"]
}

// hasGateway reports whether the sender is behind an egress gateway on one of its networks.
func (f *Facts) hasGateway() bool {
	return slices.ContainsFunc(f.From.Endpoints, func(e engine.Endpoint) bool {
		n, _ := f.network(e.Network)
		return n.HasEgressGateway() && !slices.ContainsFunc(f.Endpoints, func(x status.Endpoint) bool { return x.ID == e.ID && x.EgressGateway })
	})
}

// sharedSpace is the carrier-grade NAT range (RFC 6598), which counts as private.
var sharedSpace = netip.MustParsePrefix("100.64.0.0/10")

// closedByGateway returns why a sender behind an egress gateway cannot reach this host, a private address or another
// network. ok is false if none of these applies.
func (w *pathCheck) closedByGateway(code health.Code) (c cause, ok bool) {
	from, _ := w.From.endpoint()
	n, _ := w.network(from.Network)
	a := w.To.Addr
	c = cause{code, from.NetworkName, fmt.Sprintf("network %s leaves only through a container, and ", from.NetworkName), ""}
	hasDefaultRoute := a.Is4() && from.Gateway4 != "" // With DNS_DEFAULT_ROUTE, private addresses go to the gateway too.
	switch {
	case !n.HasEgressGateway():
		return c, false
	case w.To.Kind == ThisHost:
		c.why += "this host is closed to it"
		c.do = "that is by design; run the service in a container on network " + from.NetworkName
	case w.To.Kind == Address && !hasDefaultRoute && (a.IsPrivate() || sharedSpace.Contains(a)):
		c.why += "private addresses, such as the LAN's, are closed to it"
		c.do = "if it is behind the tunnel, and all containers of the network may reach it: " + w.routeAdvice(from, a)
	case w.To.Kind == Container && len(w.commonNetworks()) == 0:
		c.why += "other networks are closed to it"
		c.do = w.joinAdvice()
	default:
		return c, false
	}
	return c, true
}

// openGateway finds the sender's egress gateway container, and opens and reads its namespace.
func (c *collector) openGateway(ctx context.Context, e *engine.Engine) error {
	from, option := c.gatewayOption()
	i := slices.IndexFunc(c.Endpoints, func(x status.Endpoint) bool { return x.EgressGateway && x.Network == from.Network && x.State == "up" })
	if option == "" {
		return nil
	}
	if i < 0 || len(c.Endpoints[i].Addrs) == 0 {
		n, _ := c.network(from.Network)
		c.gatewayAdvice = MissingGatewayAdvice(e, n, inspectStopped(ctx, e, n.ID))
		return nil
	}
	side, container, err := resolveSide(e, c.Endpoints[i].Addrs[0].Addr().String())
	if err != nil || container == nil || side.State != "running" {
		return err
	}
	if c.gateway, err = c.open(ctx, e, &side, container); err != nil {
		return err
	}
	side.View, err = c.gateway.View(ctx, netip.Addr{}, c.To.Addr)
	c.EgressGateway = side
	return err
}

// checkGateway checks that the sender's egress gateway container runs and forwards the packet.
func (w *pathCheck) checkGateway() {
	from, option := w.gatewayOption()
	if option == "" {
		return
	}
	name := w.EgressGateway.Name
	if name == "" {
		n, _ := w.network(from.Network)
		w.block("host", cause{NoEgressGateway, from.NetworkName,
			fmt.Sprintf("network %s has egress=%s, and no such container runs on it, so outbound traffic is blocked", from.NetworkName, option),
			cmp.Or(w.gatewayAdvice, n.EgressGatewayRemedy())})
		return
	}
	w.pass("host", "network %s leaves through container %s (egress=%s)", from.NetworkName, name, option)
	stop := func(why, do string) {
		problem := fmt.Sprintf("%s, the egress gateway of network %s, does not forward the packet: %s", name, from.NetworkName, why)
		w.block(name, cause{NotForwarded, name, problem, do})
	}
	allow := fmt.Sprintf("check that the tunnel is up; allow forwarding into the tunnel in %s, and masquerade there, as examples/vpn.yaml does", name)
	dropped := slices.IndexFunc(w.Seen[AtGateway], func(s nettrace.Seen) bool { return s.Dropped })
	switch {
	case w.Outcome == nettrace.Answered:
	case !w.EgressGateway.View.Forwards:
		setting := "net.ipv4.ip_forward"
		if w.To.Addr.Is6() {
			setting = "net.ipv6.conf.all.forwarding"
		}
		stop(setting+" is 0", fmt.Sprintf("run %s with --sysctl %s=1 (Compose: sysctls)", name, setting))
	case dropped >= 0:
		s := w.Seen[AtGateway][dropped]
		stop(fmt.Sprintf("its chain %s in table %s %s drops it", s.Chain, s.Family, s.Table), allow)
	case w.passed(AtGateway, false, "forwarding") && !w.passed(AtGateway, false, "forwarded"):
		stop("a rule of iptables-legacy drops it", allow)
	case w.passed(AtGateway, false, "arrived") && !w.passed(AtGateway, false, "forwarding", "receiving"):
		stop("it has no route to "+w.To.Addr.String(), fmt.Sprintf("check that its tunnel is up and that it has a second network: docker logs %s", name))
	case w.Outcome == nettrace.Silent && !w.UDP && w.passed(AtGateway, false, "forwarded") && !w.passed(AtGateway, true, "arrived"):
		w.block(name, cause{NoAnswerElsewhere, name,
			fmt.Sprintf("%s, the egress gateway of network %s, forwards the packet, but gets no reply", name, from.NetworkName),
			fmt.Sprintf("check that its tunnel is up, and that it masquerades there: docker logs %s", name)})
	}
}
