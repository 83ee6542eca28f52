package driver

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
)

// A port can be published at an address that the host gets later, and answers from then on without a change by weft.
// A mistyped address looks the same, so the log, the status and `weft publish` name the addresses that are missing.

// lacksAddress reports whether a port at this host address must wait for it.
func (d *Driver) lacksAddress(a netip.Addr) bool {
	return a.IsValid() && !a.IsUnspecified() && !d.hasAddress(a)
}

// reserve reserves a host port, and logs it if the port waits for its address.
func (d *Driver) reserve(ctx context.Context, r datapath.PortRequest) (uint16, error) {
	port, err := d.kernel.Reserve(ctx, r)
	if err != nil {
		return 0, err
	}
	for _, a := range filter(r.Hosts, d.lacksAddress) {
		d.log.WithField("port", netip.AddrPortFrom(a, port).String()+"/"+r.Proto.String()).
			Warn("a published port waits for an address that this host does not have")
	}
	return port, nil
}

// missingAddresses returns the addresses for which some of the ports wait.
func (d *Driver) missingAddresses(ports []record.PublishedPort) []netip.Addr {
	var addrs []netip.Addr
	for _, p := range ports {
		if !slices.Contains(addrs, p.Host.Addr()) {
			addrs = append(addrs, p.Host.Addr())
		}
	}
	return filter(addrs, d.lacksAddress)
}

// markWaitingPorts sets Waiting in the endpoints' ports. It queries the kernel once for each address.
func (d *Driver) markWaitingPorts(endpoints []status.Endpoint) {
	lacks := map[netip.Addr]bool{}
	for _, e := range endpoints {
		for i, p := range e.Ports {
			host, err := netip.ParseAddrPort(p.Host)
			if err != nil { // The port is open at the container's own address.
				continue
			}
			if _, known := lacks[host.Addr()]; !known {
				lacks[host.Addr()] = d.lacksAddress(host.Addr())
			}
			e.Ports[i].Waiting = lacks[host.Addr()]
		}
	}
}
