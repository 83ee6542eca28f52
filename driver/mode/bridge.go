package mode

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
)

// Bridge is the Backend of -o mode=bridge: veth pairs in a Linux bridge, either created by weft or
// existing. The zero value is ready to use.
type Bridge struct{}

// Traits implements Backend.
func (Bridge) Traits(n record.Network) Traits {
	t := Traits{LAN: n.Options.Bridge, Gateway: hasEgress(n), MeetsHost: true}
	if n.Tenant != "" && t.LAN != "" {
		t.Closed = errTenantClosed
	}
	if br := n.Options.OVS(); br != "" {
		t.LAN, t.Closed = br, errors.New("the host does not forward to containers in Open vSwitch; use the container's own address")
		if n.Options.VLAN != 0 { // the bridge's own interface is not in the VLAN, but the host may have a VLAN interface
			t.LAN = fmt.Sprintf("%.10s.%d", br, n.Options.VLAN)
		}
	}
	return t
}

// hasEgress reports whether weft provides the network's egress. It also works before Validate has set the default
// Egress.
func hasEgress(n record.Network) bool {
	return !n.Internal && (n.Options.Egress == "" || n.Options.Egress == record.EgressDriver)
}

// Validate implements Backend.
func (Bridge) Validate(n *record.Network) error {
	o := &n.Options
	if err := checkEgress(n); err != nil {
		return err
	}
	if err := checkSLAAC(*n); err != nil {
		return err
	}
	o.Prefix = cmp.Or(o.Prefix, "eth")
	for _, mode := range []*record.GatewayMode{&o.Gateway4, &o.Gateway6} {
		*mode = cmp.Or(*mode, record.GatewayNAT)
		if *mode == record.GatewayIsolated && o.Egress == record.EgressDriver {
			return errors.New("gateway mode isolated: leaves containers without a gateway; add --internal, or -o egress=engine")
		}
	}
	for _, f := range record.Families {
		if o.Host(f).IsValid() && !o.Masquerade {
			return fmt.Errorf("option com.docker.network.host_ipv%d: masquerading is off; "+
				"remove this option, or set com.docker.network.bridge.enable_ip_masquerade=true", f)
		}
	}
	if err := record.CheckMTU(*n); err != nil {
		return err
	}
	if err := cmp.Or(checkExisting(*n), checkHostFirewall(*n)); err != nil {
		return err
	}
	return cmp.Or(checkFastPath(*n), CheckOVS(*o), checkVia(*n), checkPolicy(*n), checkEgressAllow(*n), checkDiscovery(*n), checkDNS(*n), checkRoutes(*n))
}

// checkEgress fills in the default egress and rejects options that have no effect with it.
func checkEgress(n *record.Network) error {
	o := &n.Options
	if n.Internal {
		if o.Egress != "" && o.Egress != record.EgressNone {
			return fmt.Errorf("option egress=%s: conflicts with --internal, which allows no egress; remove one of the two", o.Egress)
		}
		o.Egress = record.EgressNone // the built-in driver also ignores the other egress options of an internal network
		return nil
	}
	o.Egress = cmp.Or(o.Egress, record.EgressDriver)
	if o.Egress == record.EgressDriver {
		return nil
	}
	for name, given := range map[string]bool{
		"com.docker.network.bridge.gateway_mode_ipv4":       o.Gateway4 == record.GatewayRouted || o.Gateway4 == record.GatewayUnprotected,
		"com.docker.network.bridge.gateway_mode_ipv6":       o.Gateway6 == record.GatewayRouted || o.Gateway6 == record.GatewayUnprotected,
		"com.docker.network.bridge.host_binding_ipv4":       o.HostBinding.IsValid(),
		"com.docker.network.bridge.trusted_host_interfaces": len(o.Trusted) > 0,
		"com.docker.network.host_ipv4":                      o.Host4.IsValid(),
		"com.docker.network.host_ipv6":                      o.Host6.IsValid(),
		"reply":                                             o.Reply == record.ReplySame,
		"host_firewall":                                     o.HostFirewall,
	} {
		if given {
			return fmt.Errorf("%s has no effect with egress=%s; remove it, or use egress=driver", errtext.Option(name), o.Egress)
		}
	}
	return nil
}

// checkExisting rejects options that need a bridge created by weft.
func checkExisting(n record.Network) error {
	o := n.Options
	switch {
	case o.Bridge == "":
		return nil
	case o.BridgeName != "":
		return fmt.Errorf("options bridge=%s and com.docker.network.bridge.name=%s: the first uses an existing bridge, the second creates one; "+
			"remove one of the two", o.Bridge, o.BridgeName)
	case n.Internal:
		return fmt.Errorf("option bridge=%s: conflicts with --internal, because containers would reach other devices on that bridge; "+
			"use -o egress=none instead, which omits the gateway", o.Bridge)
	case o.InhibitIPv4:
		return fmt.Errorf("option com.docker.network.bridge.inhibit_ipv4: has no effect with bridge=%s, which gets no address anyway; remove it", o.Bridge)
	case len(o.Trusted) > 0:
		return fmt.Errorf("option com.docker.network.bridge.trusted_host_interfaces: has no effect with bridge=%s, which is not isolated; remove it", o.Bridge)
	case o.Reply == record.ReplySame:
		return fmt.Errorf("option reply: has no effect with bridge=%s, where clients reach containers without passing through this host; remove it", o.Bridge)
	case o.Gateway4 != record.GatewayNAT || o.Gateway6 != record.GatewayNAT:
		return fmt.Errorf("gateway modes: have no effect with bridge=%s, which is not isolated; remove the option", o.Bridge)
	}
	return nil
}

// link returns the name of the network's bridge.
func (Bridge) link(n record.Network) string {
	return cmp.Or(n.Options.Bridge, n.Options.BridgeName, record.BridgeName(n.ID))
}

// Network implements Backend.
func (b Bridge) Network(n record.Network) datapath.State {
	s := datapath.State{Hook: true}
	br := b.link(n)
	if n.Options.Bridge != "" {
		s.Bridges = []datapath.Bridge{{Name: br, Existing: true}}
		if n.Options.OVS() != "" { // frames in Open vSwitch bypass the host's firewall
			return datapath.State{Bridges: s.Bridges}
		}
		if n.Options.ICC {
			s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetPass, Link: br, Out: br})
		}
		s.Elements = append(s.Elements, b.externalElements(n, br)...)
		return s
	}
	s.Bridges = []datapath.Bridge{{Name: br, MAC: record.BridgeMAC(n.ID), MTU: n.MTU, Addrs: gateways(n)}}
	s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetBridges, Link: br})
	if n.Options.ICC {
		s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetPass, Link: br, Out: br})
	}
	if n.Options.Egress == record.EgressNone {
		s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetInternal, Link: br})
	}
	if n.Options.Egress != record.EgressDriver && len(s.Bridges[0].Addrs) == 0 {
		s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetSwitched, Link: br})
	}
	s.Elements = append(s.Elements, dnsElements(n, br)...)
	s.FastPaths = fastPathNetwork(n)
	s.Elements = append(s.Elements, hostFirewallElements(n, br)...)
	if n.Options.Via.Set() {
		s.Add(viaNetwork(n, br))
		return s
	}
	s.Elements = append(s.Elements, b.externalElements(n, br)...)
	s.Add(egressAllowNetwork(n, br))
	return s
}

// gateways returns the addresses of a bridge created by weft. The host keeps its address on a
// network without egress, to reach the containers.
func gateways(n record.Network) []netip.Prefix {
	var addrs []netip.Prefix
	for _, s := range n.Subnets {
		f := record.FamilyOf(s.Pool.Addr())
		if s.Gateway.IsValid() && n.Options.Gateway(f) != record.GatewayIsolated && (f == record.IPv6 || !n.Options.InhibitIPv4) {
			addrs = append(addrs, s.Gateway)
		}
	}
	return addrs
}

// Endpoint implements Backend.
func (b Bridge) Endpoint(n record.Network, e record.Endpoint) datapath.State {
	s := datapath.State{Veths: []datapath.Veth{{
		Name: record.HostEnd(e.ID), Peer: record.PeerEnd(e.ID), Master: b.link(n), MTU: cmp.Or(e.MTU, n.FirstMTU()), PeerMAC: e.MAC,
		Isolated: !n.Options.ICC, Hairpin: e.Hairpin, BigTCP: usesBigTCP(n, e),
	}}}
	if n.Options.OVS() != "" {
		return ovsEndpoint(n, e, s.Veths[0])
	}
	existing := n.Options.Bridge != ""
	for _, a := range e.Addrs {
		if existing {
			s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetAttached, Link: b.link(n), Net: hostPrefix(a.Addr())})
		}
		// Forwarding is turned on with the endpoints, not with the network: when weft starts, the engine has not yet
		// set up its own networks, and forwarding must still be off. An existing bridge needs forwarding for published
		// ports only.
		// Upstream: Docker 29.6.0: daemon/libnetwork/drivers/bridge/setup_ip_forwarding.go, setupIPv4Forwarding.
		if n.Options.Egress == record.EgressDriver && (!existing || len(e.Ports) > 0) {
			s.Forward4 = s.Forward4 || a.Addr().Is4()
			s.Forward6 = s.Forward6 || a.Addr().Is6()
		}
	}
	s.Elements = append(s.Elements, antispoofElements(n, e)...)
	s.Elements = append(s.Elements, noDefaultRouteElements(n, e)...)
	s.Elements = append(s.Elements, recordingElements(n, e)...)
	s.FastPaths = fastPathEndpoint(n, e)
	s.Add(Published(e.Ports, n.Options.Trusted))
	s.Add(rates(n, e, s.Veths[0]))
	if n.Options.Via.Set() {
		s.Add(viaEndpoint(n, e, b.link(n)))
	}
	if len(n.Options.EgressAllow) > 0 {
		s.SourceMarks = publishesIPv4Port(e)
	}
	return s
}

// hostPrefix returns the prefix of a single address.
func hostPrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// Attach implements Backend.
func (Bridge) Attach(n record.Network, e record.Endpoint) Attachment {
	at := Attachment{Link: record.PeerEnd(e.ID), Prefix: n.Options.Prefix}
	if e.EgressGateway { // any route would loop the egress gateway's own packets back to itself
		at.NoGateway = true
		return at
	}
	for _, a := range e.Addrs {
		s, ok := n.Subnet(a.Addr())
		if router := s.Router(); ok && router.IsValid() && n.Options.Egress == record.EgressDriver {
			at.Gateways = append(at.Gateways, router)
		}
		at.Routes = append(at.Routes, staticRoutes(n, a.Addr())...)
	}
	// Engines before 28 count only an IPv4 gateway as a default route, and all engines add
	// docker_gwbridge if they see none. Together with an IPv4 gateway, NoGateway would hide
	// that gateway from the engine, and a second network of the container would get
	// docker_gwbridge.
	// Upstream: Docker 27.5.1, 29.6.0: daemon/libnetwork/default_gateway.go, needDefaultGW.
	if n.Options.NoDefaultRoute() {
		at.Gateways, at.Routes = nil, append(at.Routes, egressAllowRoutes(n, at.Gateways)...)
	}
	at.NoGateway = n.Options.Egress != record.EgressEngine && !slices.ContainsFunc(at.Gateways, netip.Addr.Is4)
	return at
}
