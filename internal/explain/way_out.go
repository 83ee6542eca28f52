package explain

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/health"
	"github.com/weftnet/weft/internal/kernel/look"
)

// wayOutOption returns the sender's network and its option egress, if the packet must leave through a container.
func (f *Facts) wayOutOption() (from engine.Endpoint, option string) {
	from, _ = f.From.endpoint()
	n, _ := f.network(from.Network)
	if f.To.Kind == ThisHost || slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Contains(f.To.Addr) }) {
		return from, ""
	}
	return from, n.Options["egress"]
}

// hasWayOut reports whether one of the sender's networks leaves through another container.
func (f *Facts) hasWayOut() bool {
	return slices.ContainsFunc(f.From.Endpoints, func(e engine.Endpoint) bool {
		n, _ := f.network(e.Network)
		return n.Options["egress"] != "" && !slices.ContainsFunc(f.Endpoints, func(x status.Endpoint) bool { return x.ID == e.ID && x.WayOut })
	})
}

// sharedSpace is private too: RFC 6598.
var sharedSpace = netip.MustParsePrefix("100.64.0.0/10")

// closedByWayOut returns why a sender behind a way out does not reach this host or a private address, if that is the case.
func (w *pathCheck) closedByWayOut(code health.Code) (c cause, ok bool) {
	from, _ := w.From.endpoint()
	n, _ := w.network(from.Network)
	a := w.To.Addr
	c = cause{code, from.NetworkName, fmt.Sprintf("network %s leaves only through a container, and ", from.NetworkName), ""}
	switch {
	case n.Options["egress"] == "":
		return c, false
	case w.To.Kind == ThisHost:
		c.why += "this host is closed to it"
		c.do = "that is by design; run the service in a container on network " + from.NetworkName
	case w.To.Kind == Address && (a.IsPrivate() || sharedSpace.Contains(a)):
		c.why += "private addresses, such as the LAN's, are closed to it"
		c.do = fmt.Sprintf("for one behind the tunnel, create the network with --subnet and -o routes='%s via GATEWAY'", netip.PrefixFrom(a, a.BitLen()))
	case w.To.Kind == Container && len(w.commonNetworks()) == 0:
		c.why += "other networks are closed to it"
		c.do = "connect both to a network with --internal"
	default:
		return c, false
	}
	return c, true
}

// openWayOut finds the container through which the packet must leave, and opens and reads its namespace.
func (c *collector) openWayOut(ctx context.Context, e *engine.Engine) error {
	from, option := c.wayOutOption()
	i := slices.IndexFunc(c.Endpoints, func(x status.Endpoint) bool { return x.WayOut && x.Network == from.Network && x.State == "up" })
	if option == "" || i < 0 || len(c.Endpoints[i].Addrs) == 0 {
		return nil
	}
	side, container, err := resolveSide(e, c.Endpoints[i].Addrs[0].Addr().String())
	if err != nil || container == nil || side.State != "running" {
		return err
	}
	if c.wayOut, err = c.open(ctx, e, &side, container); err != nil {
		return err
	}
	side.View, err = c.wayOut.View(ctx, netip.Addr{}, c.To.Addr)
	c.WayOut = side
	return err
}

// checkWayOut checks that the container through which the packet must leave is there, and forwards it.
func (w *pathCheck) checkWayOut() {
	from, option := w.wayOutOption()
	if option == "" {
		return
	}
	name := w.WayOut.Name
	if name == "" {
		n, _ := w.network(from.Network)
		w.block("host", cause{NoWayOut, from.NetworkName, fmt.Sprintf("network %s has egress=%s, and no such container runs on it, so nothing leaves", from.NetworkName, option),
			n.WayOutRemedy()})
		return
	}
	w.pass("host", "network %s leaves through container %s (egress=%s)", from.NetworkName, name, option)
	stop := func(why, do string) {
		w.block(name, cause{NotForwarded, name, fmt.Sprintf("%s, the way out of network %s, does not forward the packet: %s", name, from.NetworkName, why), do})
	}
	allow := fmt.Sprintf("check that the tunnel is up; allow forwarding into the tunnel in %s, and masquerade there, as examples/vpn.yaml does", name)
	dropped := slices.IndexFunc(w.Seen[AtWayOut], func(s look.Seen) bool { return s.Dropped })
	switch {
	case w.Outcome == look.Answered:
	case !w.WayOut.View.Forwards:
		setting := "net.ipv4.ip_forward"
		if w.To.Addr.Is6() {
			setting = "net.ipv6.conf.all.forwarding"
		}
		stop(setting+" is 0", fmt.Sprintf("run %s with --sysctl %s=1 (Compose: sysctls)", name, setting))
	case dropped >= 0:
		s := w.Seen[AtWayOut][dropped]
		stop(fmt.Sprintf("its chain %s in table %s %s drops it", s.Chain, s.Family, s.Table), allow)
	case w.passed(AtWayOut, false, "forwarding") && !w.passed(AtWayOut, false, "forwarded"):
		stop("a rule of iptables-legacy drops it", allow)
	case w.passed(AtWayOut, false, "arrived") && !w.passed(AtWayOut, false, "forwarding", "receiving"):
		stop("it has no route to "+w.To.Addr.String(), fmt.Sprintf("check that its tunnel is up and that it has a second network: docker logs %s", name))
	case w.Outcome == look.Silent && !w.UDP && w.passed(AtWayOut, false, "forwarded") && !w.passed(AtWayOut, true, "arrived"):
		w.block(name, cause{NoAnswerElsewhere, name, fmt.Sprintf("%s, the way out of network %s, forwards the packet, but gets no answer", name, from.NetworkName),
			fmt.Sprintf("check that its tunnel is up, and that it masquerades there: docker logs %s", name)})
	}
}
