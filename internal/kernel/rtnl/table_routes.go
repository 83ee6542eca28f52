package rtnl

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// A route in another table than main belongs to the instance if it has weft's protocol and one of the instance's links.
// A route of the type unreachable or throw has no link: its metric is the instance's link group. In the main table, the
// metric distinguishes a table route from a datapath.Route, which has the kernel's default metric: 0 for IPv4, 1024 for
// IPv6.

// tableRoute returns r in the library's form.
func (l *Links) tableRoute(r datapath.TableRoute) (_ *netlink.Route, err error) {
	out := &netlink.Route{Table: int(r.Table), Protocol: routeProtocol, Gw: r.Via.AsSlice(), Priority: int(r.Metric),
		Dst: &net.IPNet{IP: r.To.Addr().AsSlice(), Mask: net.CIDRMask(r.To.Bits(), r.To.Addr().BitLen())}}
	if r.Link == "" {
		out.Type, out.Priority = unix.RTN_UNREACHABLE, int(l.change.group)
		if r.Throw {
			out.Type = unix.RTN_THROW
		}
		return out, nil
	}
	if r.Via.IsValid() {
		out.Flags = unix.RTNH_F_ONLINK // the table need not have a route to the next hop
	} else if r.To.Addr().Is4() {
		out.Scope = netlink.SCOPE_LINK
	}
	out.LinkIndex, err = l.Index(r.Link)
	return out, err
}

// onLink reports whether the route's destination is on its link.
func onLink(r datapath.TableRoute) bool { return r.Link != "" && !r.Via.IsValid() }

// ensureTableRoutes creates routes, or replaces their next hops.
func (l *Links) ensureTableRoutes(ctx context.Context, want []datapath.TableRoute, d *datapath.Done) error {
	if len(want) == 0 {
		return nil
	}
	lists, err := l.rules(ctx)
	if err != nil {
		return err
	}
	var tables []uint32
	for _, r := range want {
		if !onLink(r) {
			tables = append(tables, r.Table)
		}
	}
	have, err := l.ownedTableRoutes(ctx, tables, l.At)
	if err != nil {
		return err
	}
	return each(ctx, want, func(r datapath.TableRoute) error {
		if slices.Contains(have, r) {
			return nil
		}
		if r.To.Addr().Is6() && len(lists) == 1 { // a kernel without IPv6 rules would put the route into the main table
			return errors.New("this kernel has no routing tables for IPv6 (CONFIG_IPV6_MULTIPLE_TABLES); create the network without --ipv6")
		}
		route, err := l.tableRoute(r)
		switch {
		case err != nil:
		case onLink(r): // appending reads no table, and keeps another program's route to the same destination
			if err = l.lib.RouteAppend(route); errors.Is(err, unix.EEXIST) {
				return nil
			}
		default:
			err = l.lib.RouteReplace(route)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", r, err)
		}
		d.Made.TableRoutes = append(d.Made.TableRoutes, r)
		d.Say("%s", r)
		return nil
	})
}

// removeTableRoute deletes a route. It is not an error if the route is missing, or was deleted with its link.
func (l *Links) removeTableRoute(r datapath.TableRoute) error {
	route, err := l.tableRoute(r)
	if err == nil {
		err = l.lib.RouteDel(route)
	}
	if err != nil && !errors.Is(err, datapath.ErrAbsent) && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("remove the route to %s from table %d: %w", r.To, r.Table, err)
	}
	return nil
}

// AllTableRoutes returns the instance's routes in all routing tables, including those to which no rule leads. The
// kernel walks every route of the host for this, so Owned reads only the tables of the instance's rules.
func (l *Links) AllTableRoutes(ctx context.Context) ([]datapath.TableRoute, error) {
	return l.ownedTableRoutes(ctx, []uint32{unix.RT_TABLE_UNSPEC}, l.At)
}

// ownedTableRoutes returns the instance's routes in the tables. at returns the link with an index.
func (l *Links) ownedTableRoutes(ctx context.Context, tables []uint32, at func(int) (Link, error)) ([]datapath.TableRoute, error) {
	var list []RouteEntry
	for _, table := range slices.Compact(slices.Sorted(slices.Values(tables))) {
		more, err := l.routes(ctx, table, byte(routeProtocol))
		if err != nil {
			return nil, err
		}
		list = append(list, more...)
	}
	return l.tableRoutesIn(list, at), nil
}

// tableRoutesIn returns the instance's routes among routes with weft's protocol.
func (l *Links) tableRoutesIn(list []RouteEntry, at func(int) (Link, error)) (owned []datapath.TableRoute) {
	for _, e := range list {
		r := datapath.TableRoute{Table: uint32(e.Table), To: e.To}
		if e.Table == unix.RT_TABLE_MAIN {
			r.Metric = uint32(e.Metric)
		}
		switch {
		case e.Table == unix.RT_TABLE_MAIN && (e.Metric == 0 || e.Metric > datapath.MaxUserTable):
		case (e.Type == unix.RTN_UNREACHABLE || e.Type == unix.RTN_THROW) && uint32(e.Metric) == l.dumps.group:
			r.Throw = e.Type == unix.RTN_THROW
			owned = append(owned, r)
		case e.Type == unix.RTN_UNICAST && len(e.Hops) == 1:
			if link, err := at(e.Hops[0].Link); err == nil && link.Ours() {
				r.Link, r.Via = link.Name, e.Hops[0].Router
				owned = append(owned, r)
			}
		}
	}
	return owned
}
