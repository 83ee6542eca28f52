package explain

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/internal/engine"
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
		if container.State != "running" || !slices.ContainsFunc(container.Endpoints, c.onHostLAN) {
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
	do := fmt.Sprintf("use the address that %s has from Docker, %s", s.Name, endpointAddr(e, true))
	if !e.IPv6.IsValid() {
		do += "; for IPv6, the network needs --ipv6 and the LAN's prefix as a --subnet (docs/lan.md)"
	}
	if n, _ := w.network(e.Network); n.Options["host_access"] != "true" {
		do = w.networkAdvice(e.NetworkName, "create the network with -o host_access=true") + "; then " + do
	}
	w.block("host", cause{NoHostAccess, e.NetworkName,
		fmt.Sprintf("%s has given itself %s, as by SLAAC, and host access covers only the addresses that Docker assigns", s.Name, s.Addr), do})
}
