//go:build e2e

package guarantees

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// quickEndpoint is what the engine stores about an endpoint.
type quickEndpoint struct {
	id       string
	network  *quickNetwork
	address  netip.Prefix
	address6 netip.Prefix
	link     string // the interface's name in the container
	joined   struct {
		InterfaceName struct{ SrcName string }
		Gateway       netip.Addr
		StaticRoutes  []staticRoute
	}
}

type staticRoute struct {
	Destination netip.Prefix
	NextHop     netip.Addr
}

// request returns a request about the endpoint with further fields.
func (e *quickEndpoint) request(fields object) object {
	request := object{"NetworkID": e.network.id, "EndpointID": e.id}
	maps.Copy(request, fields)
	return request
}

func (c *quickContainer) portOptions() object {
	if !c.givenPort {
		return object{}
	}
	port := givenPort(c.name)
	return object{
		"com.docker.network.portmap":               []object{{"Proto": unix.IPPROTO_UDP, "Port": publicPort, "HostPort": port, "HostPortEnd": port}},
		"com.docker.network.endpoint.exposedports": []object{{"Proto": unix.IPPROTO_UDP, "Port": publicPort}},
	}
}

// attach connects a running container to a network.
func (q *quickEngine) attach(c *quickContainer, n *quickNetwork) error {
	q.queryEndpoints(c)
	named := object{"com.docker.network.endpoint.name": c.name}
	wanted := ""
	if c.ip.IsValid() {
		wanted = c.ip.String()
	}
	address, err := q.requestAddress(&n.quickPool, wanted, named)
	if err != nil {
		return err
	}
	e := &quickEndpoint{id: q.newID(), network: n, address: address}
	if n.subnet6 != "" {
		e.address6, err = q.requestAddress(&n.pool6, "", named)
		if err != nil {
			return err // Docker does not release the IPv4 address.
		}
	}
	e.link = fmt.Sprintf("eth%d", q.ids)
	options := object{}
	if !n.internal {
		options = c.portOptions()
	}
	if n.groups {
		options["group"] = c.name
	}
	request := e.request(object{"Interface": object{"Address": address, "AddressIPv6": e.address6, "MacAddress": c.mac}, "Options": options})
	var created struct{ Interface struct{ MacAddress string } }
	if err := q.plugin.call("NetworkDriver.CreateEndpoint", request, &created); err != nil {
		q.releaseAddresses(e)
		return err
	}
	c.endpoints[n.name] = e
	if err := q.join(c, e, cmp.Or(c.mac, created.Interface.MacAddress)); err != nil {
		q.detach(c, e)
		return err
	}
	q.queryEndpoints(c)
	return nil
}

func (q *quickEngine) queryEndpoints(c *quickContainer) {
	for _, network := range slices.Sorted(maps.Keys(c.endpoints)) {
		q.plugin.must("NetworkDriver.EndpointOperInfo", c.endpoints[network].request(nil))
	}
}

func (q *quickEngine) join(c *quickContainer, e *quickEndpoint, mac string) error {
	request := e.request(object{"SandboxKey": "/var/run/docker/netns/" + c.sandboxID[:12], "Options": c.portOptions()})
	err := q.plugin.call("NetworkDriver.Join", request, &e.joined)
	if err != nil {
		return err
	}
	inNamespace(q.t, namespaceOf(q.host()), func() {
		err = netlink.LinkSetNsFd(linkNamed(e.joined.InterfaceName.SrcName), c.sandbox.Fd())
	})
	if err == nil {
		c.sandbox.Do(func() { err = e.configureLink(mac) })
	}
	if err != nil {
		return fmt.Errorf("set up the container's interface: %w", err)
	}
	return q.chooseGateway(c)
}

func linkNamed(name string) netlink.Link {
	return &netlink.Device{Name: name}
}

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// configureLink runs in the container's namespace.
func (e *quickEndpoint) configureLink(mac string) error {
	hardware, err := net.ParseMAC(mac)
	if err != nil {
		return err
	}
	link := linkNamed(e.joined.InterfaceName.SrcName)
	err = errors.Join(
		netlink.LinkSetDown(link),
		netlink.LinkSetName(link, e.link),
		netlink.LinkSetHardwareAddr(link, hardware),
		netlink.AddrAdd(link, &netlink.Addr{IPNet: ipNet(e.address)}),
		e.configureIPv6(link),
		netlink.LinkSetUp(link),
	)
	// Connected routes, which have no next hop, come first.
	slices.SortStableFunc(e.joined.StaticRoutes, func(a, b staticRoute) int { return a.NextHop.Compare(b.NextHop) })
	for _, r := range e.joined.StaticRoutes {
		route := &netlink.Route{LinkIndex: link.Attrs().Index, Dst: ipNet(r.Destination), Gw: r.NextHop.AsSlice()}
		if !r.NextHop.IsValid() {
			route.Scope = netlink.SCOPE_LINK
		}
		err = errors.Join(err, netlink.RouteAdd(route))
	}
	return err
}

func (e *quickEndpoint) configureIPv6(link netlink.Link) error {
	sysctls := filepath.Join("/proc/sys/net/ipv6/conf", e.link)
	if !e.address6.IsValid() {
		return os.WriteFile(filepath.Join(sysctls, "disable_ipv6"), []byte("1"), 0o600)
	}
	return errors.Join(
		os.WriteFile(filepath.Join(sysctls, "accept_dad"), []byte("0"), 0o600), // Unlike Docker, this saves seconds at each start.
		netlink.AddrAdd(link, &netlink.Addr{IPNet: ipNet(e.address6), Flags: unix.IFA_F_NODAD}),
	)
}

// chooseGateway gives the default route and the ports to the first network by name that has a gateway.
func (q *quickEngine) chooseGateway(c *quickContainer) (err error) {
	names := slices.Sorted(maps.Keys(c.endpoints))
	first := slices.IndexFunc(names, func(name string) bool { return c.endpoints[name].joined.Gateway.IsValid() })
	if first < 0 || c.endpoints[names[first]] == c.gateway {
		return nil
	}
	q.revokeGateway(c)
	c.gateway = c.endpoints[names[first]]
	c.sandbox.Do(func() { err = netlink.RouteReplace(&netlink.Route{Gw: c.gateway.joined.Gateway.AsSlice()}) })
	if err != nil {
		return fmt.Errorf("set the container's default route: %w", err)
	}
	return q.plugin.call("NetworkDriver.ProgramExternalConnectivity", c.gateway.request(object{"Options": c.portOptions()}), nil)
}

func (q *quickEngine) revokeGateway(c *quickContainer) {
	if c.gateway != nil {
		q.plugin.must("NetworkDriver.RevokeExternalConnectivity", c.gateway.request(nil))
	}
	c.gateway = nil
}

// detach disconnects a container that keeps running.
func (q *quickEngine) detach(c *quickContainer, e *quickEndpoint) {
	q.leave(c, e)
	_ = q.chooseGateway(c) // Docker only logs this error.
	q.deleteEndpoint(e)
	q.queryEndpoints(c)
}

func (q *quickEngine) leave(c *quickContainer, e *quickEndpoint) {
	if c.gateway == e {
		q.revokeGateway(c)
	}
	q.plugin.must("NetworkDriver.Leave", e.request(nil))
	delete(c.endpoints, e.network.name)
	if c.sandbox == nil {
		return
	}
	c.sandbox.Do(func() {
		// Docker moves the interface back, and ignores errors: the plugin may have deleted it.
		link := linkNamed(e.link)
		_ = netlink.LinkSetDown(link)
		_ = netlink.LinkSetName(link, e.joined.InterfaceName.SrcName)
		_ = netlink.LinkSetNsPid(link, q.host().Init.Process.Pid)
	})
}

func (q *quickEngine) deleteEndpoint(e *quickEndpoint) {
	q.plugin.must("NetworkDriver.DeleteEndpoint", e.request(nil))
	q.releaseAddresses(e)
}

func (q *quickEngine) releaseAddresses(e *quickEndpoint) {
	q.releaseAddress(&e.network.quickPool, e.address.Addr())
	if e.address6.IsValid() {
		q.releaseAddress(&e.network.pool6, e.address6.Addr())
	}
}
