// Package macfilter finds switches and hypervisors that drop the frames of containers because of their MAC addresses.
//
// Entry points: [Detect], [Remedy], [HypervisorAdvice].
package macfilter

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/supervise"
)

// Verdict says what the LAN does with a container's frames.
type Verdict int

// These are the results of Detect.
const (
	Unknown  Verdict = iota // the gateway replies to nobody, or the container's frames do not leave the host
	Passes                  // the gateway replies to the container
	Filtered                // the gateway replies to the host, but not to the container
)

// interval is the least time between two requests, and how long each waits for its reply. Switches limit the rate of
// ARP, and the plugin may be sending too.
const interval = 400 * time.Millisecond

// confirmations is how many more requests of the container must be lost after the gateway has replied to the host.
const confirmations = 2

// ShowsMACs reports whether the LAN sees a MAC address for each container of a network.
func ShowsMACs(n status.Network) bool {
	return n.Mode == "macvlan" && n.Options["macvlan_mode"] != "passthru" || n.Options["bridge"] != ""
}

// Path leads from a container to its gateway.
type Path struct {
	Link               string // the parent or bridge
	Subnet             netip.Prefix
	Container, Gateway netip.Addr
}

// PathOf returns the path from a container's IPv4 address. It returns false if the network has no gateway, or does not
// put the container's MAC address on a LAN.
func PathOf(n status.Network, container netip.Addr) (Path, bool) {
	if !ShowsMACs(n) || !container.Is4() {
		return Path{}, false
	}
	for _, s := range n.Subnets {
		gateway, err := netip.ParseAddr(s.Gateway)
		if err == nil && gateway.Is4() && s.Pool.Contains(container) {
			return Path{Link: n.Link, Subnet: s.Pool, Container: container, Gateway: gateway}, true
		}
	}
	return Path{}, false
}

// Detect sends an ARP request for the gateway from a container, and after silence at most three more, one of them from
// the host.
//
// It reports a filter only if the request appeared on the parent and got no reply, the gateway then replies to the
// parent, and two more requests of the container are lost. A gateway that is off replies to neither. On a Linux
// bridge, the request must also have left by the gateway's port, because the host's own firewall may drop it.
func Detect(ctx context.Context, host, container *nettrace.Namespace, p Path) (Verdict, error) {
	inside, err := container.View(ctx, netip.Addr{}, p.Gateway)
	if err != nil {
		return Unknown, err
	}
	outside, err := host.View(ctx, netip.Addr{}, p.Gateway)
	if err != nil {
		return Unknown, err
	}
	own, _ := inside.With(p.Container)
	i := slices.IndexFunc(outside.Links, func(l nettrace.Link) bool { return l.Name == p.Link && l.Up })
	if i < 0 || !own.Up || outside.Route.Local {
		return Unknown, nil
	}
	parent := outside.Links[i]
	fromContainer, err := container.OpenARP(own.Index)
	if err != nil {
		return Unknown, err
	}
	defer fromContainer.Close()
	fromHost, err := host.OpenARP(parent.Index)
	if err != nil {
		return Unknown, err
	}
	defer fromHost.Close()
	ports, err := openUplinks(host, outside.Links, parent)
	if err != nil {
		return Unknown, err
	}
	defer ports.close()
	verdict, err := compare(ctx, station{fromHost, sourceFor(parent, p.Gateway)}, station{fromContainer, p.Container}, p.Gateway)
	if verdict == Filtered && parent.Kind == kindBridge && !ports.forwarded(fromContainer.MAC, p.Gateway) {
		return Unknown, nil
	}
	return verdict, err
}

// DetectIn is Detect for the container of a process. The calling thread is in the host's network namespace.
func DetectIn(ctx context.Context, pid int, p Path) (Verdict, error) {
	host, err := nettrace.Here()
	if err != nil {
		return Unknown, err
	}
	defer host.Close()
	container, err := nettrace.Of(pid)
	if err != nil {
		return Unknown, err
	}
	defer container.Close()
	return Detect(ctx, host, container, p)
}

// sourceFor returns the link's address in the gateway's subnet, or else 0.0.0.0, as in an ARP probe (RFC 5227).
func sourceFor(link nettrace.Link, gateway netip.Addr) netip.Addr {
	for _, a := range link.Addrs {
		if a.Contains(gateway) {
			return a.Addr()
		}
	}
	return netip.IPv4Unspecified()
}

func compare(ctx context.Context, host, container station, gateway netip.Addr) (Verdict, error) {
	replied, err := container.resolves(ctx, gateway)
	if err != nil {
		return Unknown, err
	}
	if replied {
		return Passes, nil
	}
	leftHost, err := host.Await(interval, func(a nettrace.ARP) bool { return a.SenderMAC == container.MAC && a.Target == gateway })
	if err != nil || !leftHost {
		return Unknown, err
	}
	gatewayUp, err := host.resolves(ctx, gateway)
	if err != nil || !gatewayUp {
		return Unknown, err
	}
	for range confirmations {
		replied, err = container.resolves(ctx, gateway)
		if err != nil {
			return Unknown, err
		}
		if replied {
			return Passes, nil
		}
	}
	return Filtered, nil
}

// station is the host or a container as a sender of ARP requests.
type station struct {
	*nettrace.ARPSocket
	address netip.Addr
}

// resolves sends one request, and reports whether the gateway has replied to the station. It takes a whole interval.
func (s station) resolves(ctx context.Context, gateway netip.Addr) (bool, error) {
	if err := s.Request(s.address, gateway); err != nil {
		return false, err
	}
	next := time.Now().Add(interval)
	replied, err := s.Await(interval, func(a nettrace.ARP) bool { return a.Reply && a.Sender == gateway && a.TargetMAC == s.MAC })
	if !supervise.Sleep(ctx, time.Until(next)) {
		return false, ctx.Err()
	}
	return replied, err
}
