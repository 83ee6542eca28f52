package explain

import (
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
)

// tenantClosedToHost returns the receiver's network, and whether this host sends to a tenant that no router leads to.
func (f *Facts) tenantClosedToHost() (status.Network, bool) {
	e, _ := f.To.endpoint()
	n, _ := f.network(e.Network)
	return n, f.From.Kind == ThisHost && n.Tenant() != "" && !mayShareLAN(n)
}

// checkHostToTenant catches this host addressing a tenant's container directly.
func (w *pathCheck) checkHostToTenant() {
	n, closed := w.tenantClosedToHost()
	if !closed {
		return
	}
	e, _ := w.To.endpoint()
	do := fmt.Sprintf("to let this host and %s reach each other, at all ports: %s", w.To.Name,
		w.newNetworkCommand(w.unusedNetworkName("host-to-"+w.To.Name), "--internal", w.To.Name))
	if n.Egress == record.EgressEngine && !n.Internal {
		do = w.enginePortRemedy()
	}
	w.block("host", cause{NetworksApart, e.NetworkName,
		fmt.Sprintf("%s is on network %s of tenant %s, in which this host has no address and no route", w.To.Name, e.NetworkName, n.Tenant()), do})
}

// enginePortRemedy says where the engine publishes the receiver's port.
func (w *pathCheck) enginePortRemedy() string {
	proto := datapath.TCP
	if w.UDP {
		proto = datapath.UDP
	}
	for _, p := range w.enginePorts {
		if w.Port != 0 && (p.Port != w.Port || datapath.Proto(p.Proto) != proto) {
			continue
		}
		if w.Port == 0 || p.HostPort == 0 || p.HostPort != p.HostPortEnd {
			return "use a published port: docker port " + w.To.Name
		}
		addr, err := netip.ParseAddr(p.HostIP)
		if err != nil || addr.IsUnspecified() {
			return fmt.Sprintf("use its published port, localhost:%d", p.HostPort)
		}
		return fmt.Sprintf("use its published port, %s", netip.AddrPortFrom(addr, p.HostPort))
	}
	return "publish the port to this host alone: create " + w.To.Name + " again with -p 127.0.0.1::PORT"
}
