package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/remedy"
)

// HostBinding is the key of the default host address of published ports in [Network.Options].
const HostBinding = "host_binding_ipv4"

// OfNetwork returns the status of a network without endpoints. link is its bridge or parent.
func OfNetwork(n record.Network, t mode.Traits, link string) Network {
	s := Network{
		ID: n.ID, Mode: n.Mode, Link: link, Internal: n.Internal, Egress: n.Options.Egress, MTU: n.MTU,
		VNI: n.VNI, Port: n.Port, Underlay: n.Underlay, Subnets: []Subnet{}, Created: n.Created,
		Options: notable(n), PolicyByCommand: n.PolicyByCommand(), PolicyOverridesCompose: n.PolicyProject != "",
	}
	s.PolicyStoredAs, _ = record.ParsePolicyName(n.PolicyStoredAs) // That of a swarm's network is no name for users.
	s.PolicyAdopted = s.PolicyByCommand && time.Unix(0, int64(n.PolicySet)).Before(n.Created)
	for _, err := range n.Options.Misreads() {
		s.Misreads = append(s.Misreads, err.Error())
	}
	if t.Parent {
		s.MTU = n.Options.MTU
	}
	for _, sub := range n.Subnets {
		ss := Subnet{Pool: sub.Pool}
		if sub.Gateway.IsValid() {
			ss.Gateway = cmp.Or(sub.LinkLocalRouter(), sub.Gateway.Addr()).String()
		}
		s.Subnets = append(s.Subnets, ss)
	}
	return s
}

// notable returns the options that explain why a container can or cannot be reached, by the names
// that users give them.
func notable(n record.Network) map[string]string {
	o, m := n.Options, map[string]string{}
	for name, v := range map[string]record.GatewayMode{"gateway_mode_ipv4": o.Gateway4, "gateway_mode_ipv6": o.Gateway6} {
		if v != "" && v != record.GatewayNAT && o.RouteTable == 0 {
			m[name] = string(v)
		}
	}
	if o.RouteTable != 0 {
		m["route_table"], m["route_when"] = fmt.Sprint(o.RouteTable), string(o.RouteWhen)
	}
	if n.Tenant != "" {
		m["tenant"] = n.Tenant
	}
	if !o.ICC {
		m["enable_icc"] = "false"
	}
	if !o.Policy.Zero() {
		m["policy"] = map[bool]string{false: "open", true: "closed"}[o.Policy.Closed]
		if out := o.Policy.Leaving(); out != policy.EgressAny {
			m["egress_policy"] = string(out)
		}
	}
	if o.PolicyName != "" {
		m[record.OptionPolicyName] = o.PolicyName
	}
	if len(o.EgressAllow) > 0 {
		m["egress_allow"] = o.EgressAllow.String()
	}
	if o.Discovery.On() {
		m["discovery"] = o.Discovery.String()
	}
	if o.Via.Set() {
		m["egress"] = o.Via.String()
	}
	if o.NoAntispoof {
		m["antispoof"] = "false"
	}
	if o.HostFirewall {
		m[record.OptionHostFirewall] = "true"
	}
	if o.HostBinding.IsValid() && !o.HostBinding.IsUnspecified() {
		m[HostBinding] = o.HostBinding.String()
	}
	if o.Reply == record.ReplyBridges {
		m[record.OptionMasqueradeBridges] = "true"
	}
	if o.FastPath {
		m["fastpath"] = "true"
	}
	if o.IPv6Subnet.IsValid() {
		m[record.OptionIPv6Subnet] = o.IPv6Subnet.String()
	}
	if o.HostAccess {
		m["host_access"] = "true"
	}
	if o.Publish == record.PublishAll {
		m["publish"] = string(o.Publish)
	}
	if o.DNS {
		m["dns"] = "true"
	}
	if len(o.Names) > 0 {
		m["names"] = o.Names.String()
	}
	if o.Encrypted != "" {
		m["encrypted"] = string(o.Encrypted)
	}
	if o.OVS() != "" {
		m["bridge"] = o.Bridge
	}
	if o.VLAN != 0 {
		m["vlan"] = fmt.Sprint(o.VLAN)
	}
	if o.Parent != "" {
		m["parent"] = o.Parent
	}
	for _, a := range n.Host.Addrs {
		m["host_address"] = strings.TrimPrefix(m["host_address"]+","+a.String(), ",")
	}
	if o.SubMode != "" && o.SubMode != "bridge" && o.SubMode != "l2" {
		m[n.Mode+"_mode"] = o.SubMode
	}
	return m
}

// Elsewhere returns the ports that this host serves for containers on other hosts, sorted.
func Elsewhere(elements []datapath.Element) (list []Port) {
	for _, e := range elements {
		if e.Set == datapath.SetRemotePorts {
			list = append(list, Port{
				Proto: e.Proto.String(), Host: netip.AddrPortFrom(e.Net.Addr(), e.Port).String(), Container: netip.AddrPortFrom(e.To, e.ToPort),
			})
		}
	}
	slices.SortFunc(list, func(a, b Port) int {
		return cmp.Or(strings.Compare(a.Host, b.Host), strings.Compare(a.Proto, b.Proto), a.Container.Compare(b.Container))
	})
	return slices.Compact(list) // a container appears once for each of its load-balancing slots
}

// SavedPorts returns a network's saved ports as users write them.
func SavedPorts(ports map[string][]record.Mapping) map[string][]string {
	if len(ports) == 0 {
		return nil
	}
	texts := map[string][]string{}
	for name, list := range ports {
		texts[name] = publish.Texts(list)
	}
	return texts
}

// Check sets the warning and the remedy of a network on a parent. f describes the parent, if it exists.
func (n *Network) Check(t mode.Traits, f datapath.LinkFacts, exists bool) {
	switch {
	case !exists:
		n.Warning = fmt.Sprintf("parent %s does not exist", n.Link)
		n.Remedy = fmt.Sprintf("plug in or create %s, or create the network again with another -o parent=", n.Link)
	case t.LooseFilter && f.Strict:
		n.Warning = fmt.Sprintf("parent %s: %s drops the containers' packets to the host", n.Link, errtext.StrictRPFilter)
		n.Remedy = remedy.LoosenFilter(n.Link)
	case !f.Up:
		n.Warning = fmt.Sprintf("parent %s is down", n.Link)
		n.Remedy = fmt.Sprintf("ip link set %s up", n.Link)
	}
}

// EgressGateway returns the container or group through which the network's traffic leaves, or the zero value.
func (n Network) EgressGateway() record.Via {
	kind, name, _ := strings.Cut(n.Options["egress"], ":")
	if kind == "container" {
		return record.Via{Container: name}
	}
	return record.Via{Group: name}
}

// HasEgressGateway reports whether the network is behind an egress gateway, running or not.
func (n Network) HasEgressGateway() bool { return n.EgressGateway().Set() }

// LimitsEgress reports whether the network has an egress gateway or egress_allow.
func (n Network) LimitsEgress() bool { return n.HasEgressGateway() || n.Options["egress_allow"] != "" }

// SharesNames reports whether weft's DNS serves the names of the network's containers on all hosts.
func (n Network) SharesNames() bool {
	return n.Mode == record.ModeOverlay && n.Options["dns"] == "true"
}

// CheckEgressGateway sets EgressGatewayMissing if endpoints are up but the network's egress gateway is not.
func (n *Network) CheckEgressGateway(list []Endpoint) {
	n.EgressGatewayMissing = n.HasEgressGateway() && slices.ContainsFunc(list, func(e Endpoint) bool { return e.State == "up" }) &&
		!slices.ContainsFunc(list, func(e Endpoint) bool { return e.State == "up" && e.EgressGateway })
}

// EgressGatewayRemedy returns what to do if the network's egress gateway is missing.
func (n Network) EgressGatewayRemedy() string {
	if group := n.EgressGateway().Group; group != "" {
		return "start that container, or connect it with --driver-opt group=" + group
	}
	return "start that container, or connect it"
}

// OfEndpoint returns the status of an endpoint. link is its link on the host, and lost reports
// whether that has vanished.
func OfEndpoint(e record.Endpoint, link string, lost bool) Endpoint {
	s := Endpoint{
		ID: e.ID, Network: e.Network, Link: link, Addrs: slices.Clone(e.Addrs), MAC: e.MAC,
		State: "up", Gateway: e.Programmed, Ports: []Port{}, Created: e.Created,
		MTU: e.MTU, LeftOut: slices.Clone(e.LeftOut), Rates: e.Rates.String(), EgressGateway: e.EgressGateway,
		AllowedAddrs: slices.Clone(e.Sender.Addrs),
	}
	s.Groups, s.FormerGroups = policy.SplitFormer(e.Groups)
	for _, r := range e.Routes {
		s.Routes = append(s.Routes, Route{r.Destination, r.NextHop})
	}
	if s.Addrs == nil {
		s.Addrs = []netip.Prefix{}
	}
	switch {
	case lost:
		s.State = "lost"
	case e.Left:
		s.State = "left"
	}
	for _, p := range e.Ports {
		ps := Port{Proto: p.Proto.String(), Container: p.Container, More: p.More, Added: p.Added}
		if p.Host.IsValid() {
			ps.Host = p.Host.String()
		}
		s.Ports = append(s.Ports, ps)
	}
	return s
}
