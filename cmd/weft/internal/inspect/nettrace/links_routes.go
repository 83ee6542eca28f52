package nettrace

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/rtsock"
)

// View has the links, route, neighbors and listeners of one namespace, as they affect a packet to one address.
type View struct {
	Links     []Link
	Route     Route
	Neighbors []Neighbor
	Forwards  bool // whether the namespace forwards packets of the address's family
	Listeners []Listener
}

// Link is a network interface.
type Link struct {
	Index   int
	Name    string
	Kind    string // the link type, such as veth or bridge; "device" for a network card
	Up      bool
	Carrier bool
	MTU     int
	Master  int // the index of the bridge that this link is a port of
	Peer    int // the index of the veth peer or of the parent link
	Addrs   []netip.Prefix
	// Isolated ports of a bridge do not exchange frames.
	Isolated bool
	// Strict is set if reverse path filtering is strict (rp_filter=1).
	Strict bool
	// NoForwarding is set if the namespace does not forward IPv4 packets that arrive on the link.
	NoForwarding bool `json:",omitempty"`
	// IgnoresRouteInfo is set if the link accepts no advertised routes except the default one (RFC 4191).
	IgnoresRouteInfo bool `json:",omitempty"`
}

// Route is the result of a route lookup for the address.
type Route struct {
	Table  int // the routing table that has the route, unless that is main or local
	Link   int
	Via    netip.Addr
	Source netip.Addr
	Local  bool   // whether the address belongs to this namespace
	Error  string // the error if there is no route
}

// Neighbor is an entry of the neighbor table, or a forwarding entry to another host.
type Neighbor struct {
	Link   int
	Addr   netip.Addr
	MAC    string
	Tunnel netip.Addr // the remote tunnel address of a forwarding entry
	Failed bool
	// Permanent is set for a static entry.
	Permanent bool `json:",omitempty"`
}

// Link returns a link by its index.
func (v View) Link(index int) (Link, bool) {
	for _, l := range v.Links {
		if l.Index == index {
			return l, true
		}
	}
	return Link{}, false
}

// With returns the link that has an address.
func (v View) With(a netip.Addr) (Link, bool) {
	for _, l := range v.Links {
		for _, p := range l.Addrs {
			if p.Addr() == a {
				return l, true
			}
		}
	}
	return Link{}, false
}

// withNetlink calls f inside the namespace, with a netlink socket that was opened there.
func (p *Namespace) withNetlink(f func(*netlink.Handle) error) error {
	return p.Do(func() error {
		h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
		if err != nil {
			return fmt.Errorf("open netlink: %w", err)
		}
		defer h.Close()
		return f(h)
	})
}

// View reads the namespace for a packet from one address to another. from may be the zero Addr.
func (p *Namespace) View(ctx context.Context, from, to netip.Addr) (v View, err error) {
	err = p.withNetlink(func(h *netlink.Handle) error {
		if v.Links, err = links(ctx, h); err != nil {
			return err
		}
		if v.Neighbors, err = neighbors(ctx, h); err != nil {
			return err
		}
		v.Route = route(h, from, to)
		forwarding := setting("ipv4/ip_forward")
		if to.Is6() {
			forwarding = setting("ipv6/conf/all/forwarding")
		}
		v.Forwards = forwarding != "" && forwarding != "0" // weft writes 2
		v.Listeners, err = listeners("/proc/thread-self")
		return err
	})
	return v, err
}

// Links reads only the links of the namespace, with their addresses.
func (p *Namespace) Links(ctx context.Context) (list []Link, err error) {
	err = p.withNetlink(func(h *netlink.Handle) error {
		list, err = links(ctx, h)
		return err
	})
	return list, err
}

func links(ctx context.Context, h *netlink.Handle) ([]Link, error) {
	list, err := rtsock.Dump(ctx, h.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	apart, err := isolated(ctx)
	if err != nil {
		return nil, err
	}
	strict := setting("ipv4/conf/all/rp_filter")
	out := make([]Link, 0, len(list))
	for _, l := range list {
		a := l.Attrs()
		out = append(out, Link{
			Index: a.Index, Name: a.Name, Kind: l.Type(), Up: a.Flags&net.FlagUp != 0, Carrier: a.RawFlags&unix.IFF_LOWER_UP != 0,
			MTU: a.MTU, Master: a.MasterIndex, Peer: a.ParentIndex, Addrs: []netip.Prefix{}, Isolated: apart[a.Index],
			Strict:           max(strict, setting("ipv4/conf/"+a.Name+"/rp_filter")) == "1",
			NoForwarding:     setting("ipv4/conf/"+a.Name+"/forwarding") == "0",
			IgnoresRouteInfo: setting("ipv6/conf/"+a.Name+"/accept_ra_rt_info_max_plen") == "0",
		})
	}
	addrs, err := rtsock.Dump(ctx, func() ([]netlink.Addr, error) { return h.AddrList(nil, unix.AF_UNSPEC) })
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	for _, a := range addrs {
		ip, _ := netip.AddrFromSlice(a.IP)
		bits, _ := a.Mask.Size()
		for i := range out {
			if out[i].Index == a.LinkIndex {
				out[i].Addrs = append(out[i].Addrs, netip.PrefixFrom(ip.Unmap(), bits))
			}
		}
	}
	return out, nil
}

// Route looks up the route from the namespace to an address.
func (p *Namespace) Route(to netip.Addr) (r Route, err error) {
	err = p.withNetlink(func(h *netlink.Handle) error {
		r = route(h, netip.Addr{}, to)
		return nil
	})
	return r, err
}

// isolated returns the indexes of bridge ports that exchange no frames with each other.
func isolated(ctx context.Context) (map[int]bool, error) {
	sock, err := rtsock.Open()
	if err != nil {
		return nil, err
	}
	defer sock.Close()
	msgs, err := rtsock.Dump(ctx, func() ([][]byte, error) {
		req := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_DUMP)
		req.AddData(nl.NewIfInfomsg(unix.AF_BRIDGE))
		return sock.Execute(req, unix.RTM_NEWLINK)
	})
	if err != nil {
		return nil, fmt.Errorf("list bridge ports: %w", err)
	}
	out := map[int]bool{}
	for _, m := range msgs {
		if len(m) < unix.SizeofIfInfomsg {
			continue
		}
		index := int(nl.DeserializeIfInfomsg(m).Index)
		err = errors.Join(err, rtsock.EachAttr(m[unix.SizeofIfInfomsg:], func(kind uint16, b []byte) error {
			if kind != unix.IFLA_PROTINFO {
				return nil
			}
			return rtsock.EachAttr(b, func(kind uint16, b []byte) error {
				if kind == nl.IFLA_BRPORT_ISOLATED && len(b) == 1 && b[0] == 1 {
					out[index] = true
				}
				return nil
			})
		}))
	}
	return out, err
}

func neighbors(ctx context.Context, h *netlink.Handle) ([]Neighbor, error) {
	var out []Neighbor
	for _, family := range []int{unix.AF_INET, unix.AF_INET6, unix.AF_BRIDGE} {
		list, err := rtsock.Dump(ctx, func() ([]netlink.Neigh, error) { return h.NeighList(0, family) })
		if err != nil {
			return nil, fmt.Errorf("list neighbors: %w", err)
		}
		for _, n := range list {
			x := Neighbor{Link: n.LinkIndex, MAC: n.HardwareAddr.String(), Failed: n.State&(unix.NUD_FAILED|unix.NUD_INCOMPLETE) != 0}
			x.Permanent = n.State&unix.NUD_PERMANENT != 0
			a, _ := netip.AddrFromSlice(n.IP)
			if family == unix.AF_BRIDGE {
				x.Tunnel = a.Unmap()
				if !a.IsValid() {
					continue // the entry was learned on a local bridge port
				}
			} else {
				x.Addr = a.Unmap()
			}
			out = append(out, x)
		}
	}
	return out, nil
}

func route(h *netlink.Handle, from, to netip.Addr) Route {
	o := &netlink.RouteGetOptions{}
	if from.IsValid() {
		o.SrcAddr = net.IP(from.AsSlice())
	}
	list, err := h.RouteGetWithOptions(net.IP(to.AsSlice()), o)
	switch {
	case errors.Is(err, unix.ENETUNREACH), errors.Is(err, unix.EHOSTUNREACH), err == nil && len(list) == 0:
		return Route{Error: "no route"}
	case errors.Is(err, unix.EINVAL) && from.IsValid(): // the namespace lacks the source address
		return route(h, netip.Addr{}, to)
	case err != nil:
		return Route{Error: err.Error()}
	}
	return routeOf(list[0])
}

// ForwardedRoute looks up the route of a packet that arrives on a link. Routing rules may choose another one for it than
// for the namespace's own packets.
func (p *Namespace) ForwardedRoute(link string, from, to netip.Addr) (r Route, found bool) {
	err := p.withNetlink(func(h *netlink.Handle) error {
		list, err := h.RouteGetWithOptions(to.AsSlice(), &netlink.RouteGetOptions{Iif: link, SrcAddr: from.AsSlice()})
		if len(list) > 0 {
			r, found = routeOf(list[0]), true
		}
		return err
	})
	return r, found && err == nil
}

// routeOf converts the result of a route lookup.
func routeOf(found netlink.Route) Route {
	r := Route{Link: found.LinkIndex, Local: found.Type == unix.RTN_LOCAL}
	if found.Table != unix.RT_TABLE_MAIN && found.Table != unix.RT_TABLE_LOCAL {
		r.Table = found.Table
	}
	via, _ := netip.AddrFromSlice(found.Gw)
	src, _ := netip.AddrFromSlice(found.Src)
	r.Via, r.Source = via.Unmap(), src.Unmap()
	return r
}

// setting reads a sysctl below /proc/sys/net in the calling thread's namespace. It returns "" if the sysctl does not
// exist.
func setting(name string) string {
	b, _ := os.ReadFile("/proc/sys/net/" + name)
	return strings.TrimSpace(string(b))
}
