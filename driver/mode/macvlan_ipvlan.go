package mode

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// Parent is the Backend of -o mode=macvlan and -o mode=ipvlan: sub-interfaces of a host link. Kind is "macvlan" or
// "ipvlan".
type Parent struct{ Kind string }

// Traits implements Backend.
func (b Parent) Traits(n record.Network) Traits {
	o := n.Options
	t := Traits{
		Parent: true, Alone: o.SubMode == "passthru", Routed: layer3(o), MeetsHost: o.SubMode == "vepa",
		ParentMAC: b.Kind == record.ModeIPvlan || o.SubMode == "passthru", LooseFilter: b.Kind == record.ModeIPvlan && o.HostAccess && !layer3(o),
	}
	if !t.Routed {
		t.LAN = o.Parent
	}
	t.Gateway = t.LAN != "" && hasEgress(n)
	if blocks, use := b.blocks(o); blocks != "" {
		t.Closed = fmt.Errorf("%s blocks the host; use %s", blocks, use)
	}
	if n.Tenant != "" {
		t.Closed = errTenantClosed
	}
	return t
}

// Validate implements Backend.
func (b Parent) Validate(n *record.Network) error {
	o := &n.Options
	o.Prefix = cmp.Or(o.Prefix, "eth")
	switch {
	case b.Kind == record.ModeMacvlan && o.SubMode == "":
		o.SubMode = "bridge"
	case b.Kind == record.ModeIPvlan && o.SubMode == "":
		o.SubMode = "l2"
	}
	if b.Kind == record.ModeIPvlan && o.SubFlag == "" {
		o.SubFlag = "bridge"
	}
	if o.Parent == "" && o.Egress != "" && o.Egress != record.EgressNone {
		return fmt.Errorf("option egress=%s: needs a parent, because the network leads nowhere without one; add -o parent=, or remove egress", o.Egress)
	}
	n.Internal = n.Internal || o.Parent == "" // the built-in drivers also make a network without a parent internal
	if err := checkEgress(n); err != nil {
		return err
	}
	if o.MTU != 0 {
		if err := record.CheckMTU(*n); err != nil {
			return err
		}
	}
	if len(o.HostAddrs) > 0 && !o.HostAccess {
		return errors.New("option host_address: has no effect without host_access=true; add that, or remove host_address")
	}
	if blocks, use := b.blocks(*o); o.HostAccess && blocks != "" {
		return fmt.Errorf("option host_access=true: %s blocks the host; use %s", blocks, use)
	}
	for i, a := range o.HostAddrs {
		s, err := n.SubnetOf(a)
		if err != nil {
			return fmt.Errorf("option host_address: %w", err)
		}
		if a == s.Gateway.Addr() {
			return fmt.Errorf("option host_address: %s is the gateway's address; choose one that no device on the LAN has", a)
		}
		if i > 0 && a.Is4() == o.HostAddrs[0].Is4() {
			return fmt.Errorf("option host_address: %s and %s have the same IP family; set at most one IPv4 and one IPv6 address", o.HostAddrs[0], a)
		}
	}
	return cmp.Or(checkNoPolicy(*n), checkSLAAC(*n), checkHostFirewall(*n), checkRoutes(*n))
}

// blocks returns the option that prevents traffic between the host sub-interface and the containers' sub-interfaces, if
// any, and the option to use instead. In mode private, sub-interfaces do not reach each other; in mode vepa, they need
// a switch that reflects frames; and in mode passthru, there is only one sub-interface.
func (b Parent) blocks(o record.Options) (option, use string) {
	name, v := "macvlan_mode=", o.SubMode
	if b.Kind == record.ModeIPvlan {
		name, v = "ipvlan_flag=", o.SubFlag
	}
	if v == "" || v == "bridge" {
		return "", ""
	}
	return name + v, name + "bridge"
}

// layer3 reports whether the parent routes instead of switching: no broadcast, no neighbor
// discovery, and so no gateway.
func layer3(o record.Options) bool { return o.SubMode == "l3" || o.SubMode == "l3s" }

// Network implements Backend.
func (b Parent) Network(n record.Network) datapath.State {
	s := datapath.State{Parents: n.Parents}
	if !n.Access {
		return s
	}
	own := b.child(n, record.OwnLink(n.ID), n.OwnMAC)
	own.Stays = true
	for _, f := range record.Families {
		if n.Has(f) {
			own.Addrs = append(own.Addrs, hostPrefix(n.Hop(f)))
		}
	}
	for _, a := range n.Options.HostAddrs {
		own.Addrs = append(own.Addrs, hostPrefix(a))
	}
	s.Children = []datapath.Child{own}
	s.Elements = []datapath.Element{{Set: datapath.SetOwn, Link: own.Name}}
	if n.Options.HostAccess {
		s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetLANParents, Link: n.Parent(), Out: own.Name})
	} else {
		s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetPortsOnly, Link: own.Name})
		s.Rules = []datapath.Rule{{Table: record.RoutingTable(n.ID), PortsOnly: true}}
	}
	if n.Internal { // the host must not forward an internal network's traffic either
		s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetInternal, Link: own.Name})
	}
	s.Hook = true
	return s
}

func (b Parent) child(n record.Network, name string, mac datapath.MAC) datapath.Child {
	c := datapath.Child{Name: name, Parent: n.Parent(), Kind: b.Kind, Mode: n.Options.SubMode, Flag: n.Options.SubFlag, MTU: n.Options.MTU}
	if b.Kind == record.ModeMacvlan {
		c.MAC = mac
	}
	return c
}

// Endpoint implements Backend.
func (b Parent) Endpoint(n record.Network, e record.Endpoint) datapath.State {
	c := b.child(n, record.PeerEnd(e.ID), e.MAC)
	c.MTU = cmp.Or(e.MTU, c.MTU)
	s := datapath.State{Children: []datapath.Child{c}}
	if !e.Reach {
		return s
	}
	own := record.OwnLink(n.ID)
	for _, a := range e.Addrs {
		r := datapath.Route{Link: own, To: a.Addr()}
		if n.Options.HostAccess {
			r.From = n.Parent()
		} else {
			r.Table = record.RoutingTable(n.ID)
		}
		if b.Kind == record.ModeMacvlan {
			r.MAC = e.MAC
		}
		if i := slices.IndexFunc(n.Options.HostAddrs, func(h netip.Addr) bool { return h.Is4() == a.Addr().Is4() }); i >= 0 {
			r.Src = n.Options.HostAddrs[i]
		}
		s.Routes = append(s.Routes, r)
		s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetAttached, Link: own, Net: hostPrefix(a.Addr())})
		if n.Options.HostAccess {
			s.Elements = append(s.Elements, directReplyElements(n, e, a.Addr())...)
			s.Elements = append(s.Elements, b.lanSourceElements(n, e, a)...)
		} else {
			s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetPortsOnlyEndpoints, Net: hostPrefix(a.Addr())})
		}
		s.Elements = append(s.Elements, b.shimReplyElements(a.Addr())...)
		s.Forward4 = s.Forward4 || a.Addr().Is4()
		s.Forward6 = s.Forward6 || a.Addr().Is6()
	}
	s.Add(Published(e.Ports, nil))
	return s
}

// Attach implements Backend.
func (b Parent) Attach(n record.Network, e record.Endpoint) Attachment {
	at := Attachment{Link: record.PeerEnd(e.ID), Prefix: n.Options.Prefix}
	out := n.Options.Egress == record.EgressDriver
	for _, a := range e.Addrs {
		f := record.FamilyOf(a.Addr())
		if e.Reach {
			at.Routes = append(at.Routes, routesToHost(n, e, f)...)
		}
		s, ok := n.Subnet(a.Addr())
		switch {
		case !out:
		case layer3(n.Options):
			at.Routes = append(at.Routes, record.Route{Destination: f.All()})
		case s.LinkLocalRouter().IsValid():
			at.Gateways = append(at.Gateways, s.LinkLocalRouter())
		case ok && s.Gateway.IsValid():
			at.Gateways = append(at.Gateways, s.Gateway.Addr())
		}
		at.Routes = append(at.Routes, staticRoutes(n, a.Addr())...)
	}
	at.NoGateway = n.Options.Egress != record.EgressEngine && !slices.ContainsFunc(at.Gateways, netip.Addr.Is4)
	return at
}
