package explain

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/slaac"
)

// A LAN container may derive IPv6 addresses from router advertisements (SLAAC). Neither the engine nor the plugin knows
// them, so the host has no route to them through its sub-interface.

// slaacOwner returns the only LAN container that has given itself the side's address, or nil.
func (c *collector) slaacOwner(ctx context.Context, e *engine.Engine, s Side) *engine.Container {
	if s.Kind != Address || !s.Addr.Is6() || !s.Addr.IsGlobalUnicast() {
		return nil
	}
	var owner *engine.Container
	for i, container := range e.Containers {
		if container.State.Status != "running" || !slices.ContainsFunc(container.Endpoints, c.onHostLAN) {
			continue
		}
		v, err := viewContainer(ctx, e, container.ID, s.Addr)
		if err != nil {
			continue // the container may have ended
		}
		if _, ok := c.slaacEndpoint(Side{Addr: s.Addr, Endpoints: container.Endpoints, View: v}); !ok {
			continue
		}
		if owner != nil {
			return nil
		}
		owner = &e.Containers[i]
	}
	return owner
}

func viewContainer(ctx context.Context, e *engine.Engine, id string, to netip.Addr) (nettrace.View, error) {
	pid, err := e.Process(ctx, id)
	if err != nil {
		return nettrace.View{}, err
	}
	ns, err := nettrace.Of(pid)
	if err != nil {
		return nettrace.View{}, err
	}
	defer ns.Close()
	return ns.View(ctx, netip.Addr{}, to)
}

// onHostLAN reports whether an endpoint is on a macvlan or ipvlan network of weft's that has no tenant.
func (f *Facts) onHostLAN(e engine.Endpoint) bool {
	n, _ := f.network(e.Network)
	return (n.Mode == "macvlan" || n.Mode == "ipvlan") && n.Tenant() == ""
}

// slaacEndpoint returns the LAN endpoint whose interface has the side's IPv6 address, unless the engine assigned that.
func (f *Facts) slaacEndpoint(s Side) (engine.Endpoint, bool) {
	link, present := s.View.With(s.Addr)
	if _, assigned := s.endpoint(); assigned || !present || !s.Addr.Is6() {
		return engine.Endpoint{}, false
	}
	for _, e := range s.Endpoints {
		if l, ok := s.View.With(endpointAddr(e, false)); ok && l.Index == link.Index && f.onHostLAN(e) {
			return e, true
		}
	}
	return engine.Endpoint{}, false
}

// checkSLAAC catches traffic between such an address and this host, or a container whose packets this host routes.
func (w *pathCheck) checkSLAAC() {
	if w.Outcome == nettrace.Answered || w.Outcome == nettrace.Refused || w.passed(AtTo, false, "arrived") {
		return
	}
	var s Side
	switch {
	case w.To.Kind == ThisHost:
		s = w.From
	case w.From.Kind == ThisHost, w.From.Kind == Container && w.passed(AtHost, false, "forwarded"):
		s = w.To
	}
	e, ok := w.slaacEndpoint(s)
	if !ok {
		return
	}
	assigned := endpointAddr(e, !slaac.IsPlaceholder(e.IPv6))
	do := fmt.Sprintf("use the address that %s has from Docker, %s", s.Name, assigned)
	if n, _ := w.network(e.Network); n.Options["host_access"] != "true" {
		do += "; that needs host access, " + w.hostAccessAdvice(e)
	}
	w.block("host", cause{NoHostAccess, e.NetworkName,
		fmt.Sprintf("%s has given itself %s, as by SLAAC, and host access covers only the addresses that Docker assigns", s.Name, s.Addr), do})
}

// checkAdvertisedAddress catches a container that can send to the LAN only from its placeholder.
func (w *pathCheck) checkAdvertisedAddress() {
	if w.Outcome == nettrace.Answered || w.Outcome == nettrace.Refused || w.From.Kind != Container || w.To.Kind != Address {
		return
	}
	if !slaac.IsPlaceholder(w.From.Addr) || slaac.IsPlaceholder(w.To.Addr) {
		return
	}
	link, present := w.From.View.With(w.From.Addr)
	advertised := func(p netip.Prefix) bool {
		return p.Addr().Is6() && p.Addr().IsGlobalUnicast() && !slaac.IsPlaceholder(p.Addr())
	}
	if !present || !link.Up || slices.ContainsFunc(link.Addrs, advertised) {
		return
	}
	w.block(w.From.Name, cause{AddressMissing, w.From.Name, w.From.Name + " has no IPv6 address from a router's advertisement",
		"turn on IPv6 with SLAAC in the router, or use an IPv4 address"})
}

// adviseThreadRoutes adds the recipe for Thread if a LAN container does not reach a unique local address beyond its link,
// and would ignore a border router's route to it.
func (f *Facts) adviseThreadRoutes(a *Answer) {
	if a.Reachable || f.Outcome == nettrace.Refused || f.To.Kind != Address || !f.To.Addr.Is6() || !f.To.Addr.IsPrivate() {
		return
	}
	if r := f.From.View.Route; r.Error == "" && !r.Via.IsValid() {
		return
	}
	for _, e := range f.From.Endpoints {
		if link, _ := f.From.View.With(endpointAddr(e, false)); link.IgnoresRouteInfo && f.onHostLAN(e) {
			a.Do += "; for a Thread device, " + f.From.Name + " needs the sysctl net.ipv6.conf.default.accept_ra_rt_info_max_plen=64 (docs/lan.md#matter-and-thread)"
			return
		}
	}
}

// ipv6Advice says how a container reaches an address of an IP family that it lacks.
func (w *pathCheck) ipv6Advice(s Side) string {
	if w.To.Addr.Is4() {
		return "use an IPv6 address"
	}
	const lead = "use an IPv4 address; or, to give all containers of network %s IPv6 addresses, %s: "
	i := slices.IndexFunc(s.Endpoints, w.onHostLAN)
	if i < 0 {
		e := w.outerEndpointsFirst(s)[0]
		return fmt.Sprintf(lead, e.NetworkName, "to which their published ports lead too") + w.changeAdvice(e, netchange.IPv6)
	}
	e := s.Endpoints[i]
	advice := w.changeAdvice(e, netchange.IPv6)
	if w.engineNetwork(e).Labels.ComposeVersion != "" {
		subnet := slaac.SubnetFor(e.NetworkName)
		advice = w.networkAdvice(e, fmt.Sprintf("create network %s with --ipv6 and, beside its IPv4 subnet, --subnet %s", e.NetworkName, subnet))
	}
	return fmt.Sprintf(lead, e.NetworkName, "which only the router's firewall closes to the internet") + advice
}
