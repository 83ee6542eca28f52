package rtnl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtsock"
)

// routeProtocol marks weft's routes. ip route prints it as 119, the ASCII code of "w".
const routeProtocol = netlink.RouteProtocol('w')

// hostRoute returns r in the library's form.
func hostRoute(r datapath.Route, index int, src netip.Addr) *netlink.Route {
	out := &netlink.Route{LinkIndex: index, Protocol: routeProtocol, Table: int(cmp.Or(r.Table, datapath.MainTable)),
		Dst: &net.IPNet{IP: r.To.AsSlice(), Mask: net.CIDRMask(r.To.BitLen(), r.To.BitLen())}}
	if r.To.Is4() {
		out.Scope = netlink.SCOPE_LINK
	}
	if src.IsValid() {
		out.Src = src.AsSlice()
	}
	return out
}

// ensureRoutes creates or repairs routes to containers, with their neighbor entries.
func (l *Links) ensureRoutes(ctx context.Context, list []datapath.Route, d *datapath.Done) error {
	sources := make(map[string][]netip.Prefix) // a cache of the source addresses of each parent
	for _, r := range list {
		own, err := l.change.get(r.Link)
		if err != nil {
			return fmt.Errorf("route to %s: %s %w", r.To, r.Link, err)
		}
		src := r.Src
		if !src.IsValid() && r.Table == 0 {
			if _, read := sources[r.From]; !read {
				if sources[r.From], err = l.sources(ctx, r.From); err != nil {
					return err
				}
			}
			src = sourceFor(sources[r.From], r.To)
		}
		changed, err := l.route(ctx, r, own, src)
		if err == nil && r.Table != 0 {
			err = l.restrictToTable(r, own, d)
		}
		if err != nil {
			return fmt.Errorf("route to %s by %s: %w", r.To, r.Link, err)
		}
		if changed {
			d.Made.Routes = append(d.Made.Routes, r)
			d.Say("%s: route to %s", r.Link, r.To)
		}
	}
	return nil
}

// restrictToTable makes a route outside the main table the only one to its container. A copy in the main table would
// open all of the container's ports, and repair removes it only here.
func (l *Links) restrictToTable(r datapath.Route, own Link, d *datapath.Done) error {
	if err := l.sysctl.PortsOnly(own.Kind, own.Name, d); err != nil {
		return err
	}
	r.Table = 0
	err := l.lib.RouteDel(hostRoute(r, own.Index, netip.Addr{}))
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err == nil {
		d.Say("%s: removed the route to %s from the main table", r.Link, r.To)
	}
	return err
}

// route creates one route and its neighbor entry. If both are new, as for a starting container, it
// reads no table.
func (l *Links) route(ctx context.Context, r datapath.Route, own Link, src netip.Addr) (changed bool, err error) {
	mac := r.MAC
	if mac == (datapath.MAC{}) {
		mac = own.MAC
	}
	noRoute := l.lib.RouteAdd(hostRoute(r, own.Index, src))
	if errors.Is(noRoute, unix.EEXIST) && r.Table == 0 && r.To.Is4() && l.routesThroughShim(r.To) {
		// Keep the administrator's route to this container. In IPv4, the call puts weft's before it, like ip route prepend.
		noRoute = l.lib.RouteAddEcmp(hostRoute(r, own.Index, src))
	}
	if noRoute != nil && !errors.Is(noRoute, unix.EEXIST) {
		return false, noRoute
	}
	noEntry := l.lib.NeighAdd(neighEntry(r.To, mac, own.Index))
	switch {
	case noRoute == nil && noEntry == nil:
		return true, nil
	case noEntry != nil && !errors.Is(noEntry, unix.EEXIST):
		if noRoute == nil {
			_ = l.lib.RouteDel(hostRoute(r, own.Index, netip.Addr{})) // if this undo fails, the route is deleted later with its link
		}
		return false, noEntry
	case noRoute != nil && noEntry != nil: // both the route and its neighbor entry existed already
		have, err := l.ownedRoutes(ctx, cmp.Or(r.Table, datapath.MainTable))
		if err != nil || slices.ContainsFunc(have, func(x datapath.Route) bool { return x.Value() == r.Value() }) {
			return false, err
		}
	}
	if err = l.lib.RouteReplace(hostRoute(r, own.Index, src)); err == nil {
		err = l.lib.NeighSet(neighEntry(r.To, mac, own.Index))
	}
	return err == nil, err
}

// sources returns the addresses of a link that the kernel would choose for new connections (RFC 6724
// section 5, rule 3). A missing link has none.
func (l *Links) sources(ctx context.Context, link string) ([]netip.Prefix, error) {
	index, err := l.Index(link)
	if errors.Is(err, datapath.ErrAbsent) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	all, err := l.AddressesWith(ctx, index, func(a Address) bool {
		return a.Flags&(unix.IFA_F_DEPRECATED|unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) == 0
	})
	return all[index], err
}

// sourceFor returns the address in list that shares the smallest subnet with a, else the first of
// its family, else the zero Addr.
func sourceFor(list []netip.Prefix, a netip.Addr) netip.Addr {
	var best netip.Prefix
	for _, p := range list {
		if p.Addr().Is4() != a.Is4() {
			continue
		}
		if !best.IsValid() || p.Contains(a) && (!best.Contains(a) || p.Bits() > best.Bits()) {
			best = p
		}
	}
	return best.Addr()
}

func neighEntry(a netip.Addr, mac datapath.MAC, index int) *netlink.Neigh {
	family := netlink.FAMILY_V6
	if a.Is4() {
		family = netlink.FAMILY_V4
	}
	return &netlink.Neigh{LinkIndex: index, Family: family, State: netlink.NUD_PERMANENT, IP: a.AsSlice(), HardwareAddr: mac[:]}
}

// removeRoute deletes a route and its neighbor entry. It is not an error if they are missing, or were deleted with
// their link.
func (l *Links) removeRoute(r datapath.Route) error {
	index, err := l.Index(r.Link)
	if errors.Is(err, datapath.ErrAbsent) {
		return nil
	}
	if err != nil {
		return err
	}
	err = l.lib.RouteDel(hostRoute(r, index, netip.Addr{}))
	if err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("remove route to %s by %s: %w", r.To, r.Link, err)
	}
	if err := l.lib.NeighDel(neighEntry(r.To, r.MAC, index)); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("remove neighbor %s on %s: %w", r.To, r.Link, err)
	}
	return nil
}

// ownedRoutes returns weft's routes to containers in one table.
func (l *Links) ownedRoutes(ctx context.Context, table uint32) ([]datapath.Route, error) {
	list, err := l.routes(ctx, table, byte(routeProtocol))
	if err != nil {
		return nil, err
	}
	return l.routesIn(ctx, list, nil)
}

// routesIn returns weft's routes to containers among list, which has routes with weft's protocol. Of two routes to one
// container, it returns the first. The argument all lists the host's links; if it is nil, they are read.
func (l *Links) routesIn(ctx context.Context, list []RouteEntry, all []Link) (_ []datapath.Route, err error) {
	if len(list) == 0 {
		return nil, nil
	}
	if all == nil {
		if all, err = l.List(ctx); err != nil {
			return nil, fmt.Errorf("list links: %w", err)
		}
	}
	ours := make(map[int]Link, len(all))
	for _, x := range all {
		if x.Ours() {
			ours[x.Index] = x
		}
	}
	macs, err := l.permanent(ctx)
	if err != nil {
		return nil, err
	}
	sources := make(map[int][]netip.Prefix) // a cache of the source addresses for each host sub-interface
	seen := make(map[neighborKey]bool)
	var out []datapath.Route
	for _, r := range list {
		if len(r.Hops) != 1 || !r.To.IsSingleIP() {
			continue
		}
		own, known := ours[r.Hops[0].Link]
		key := neighborKey{own.Index, r.To.Addr()}
		if !known || seen[key] {
			continue
		}
		seen[key] = true
		var table uint32
		if r.Table != datapath.MainTable {
			table = uint32(r.Table)
		}
		// A route without its neighbor entry counts as missing.
		mac, ok := macs[key]
		if !ok {
			continue
		}
		// A route that was created while the parent had no address counts as missing once the parent has one.
		if !r.Src.IsValid() && table == 0 {
			have, read := sources[own.Index]
			if !read {
				if have, err = l.sources(ctx, own.parentAmong(all).Name); err != nil {
					return nil, err
				}
				sources[own.Index] = have
			}
			if sourceFor(have, r.To.Addr()).IsValid() {
				continue
			}
		}
		if mac == own.MAC {
			mac = datapath.MAC{}
		}
		out = append(out, datapath.Route{Link: own.Name, To: r.To.Addr(), MAC: mac, Table: table})
	}
	return out, nil
}

type neighborKey struct {
	link int
	addr netip.Addr
}

// permanent returns the permanent neighbor entries.
func (l *Links) permanent(ctx context.Context) (map[neighborKey]datapath.MAC, error) {
	list, err := rtsock.Dump(ctx, func() ([]netlink.Neigh, error) { return l.lib.NeighList(0, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("list neighbors: %w", err)
	}
	out := make(map[neighborKey]datapath.MAC)
	for _, n := range list {
		a, ok := netip.AddrFromSlice(n.IP)
		if !ok || n.State&unix.NUD_PERMANENT == 0 || len(n.HardwareAddr) != len(datapath.MAC{}) {
			continue
		}
		if mac := datapath.MAC(n.HardwareAddr); mac != (datapath.MAC{}) {
			out[neighborKey{n.LinkIndex, a}] = mac
		}
	}
	return out, nil
}
