package record

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// parseRoutes reads "10.0.0.0/8 via 10.1.0.254, ...".
func parseRoutes(v string) ([]Route, error) {
	var routes []Route
	for part := range strings.SplitSeq(v, ",") {
		words := strings.Fields(part)
		if len(words) != 3 || words[1] != "via" {
			return nil, fmt.Errorf("%q is not a route; write DESTINATION via ADDRESS, with commas between routes", Clip(strings.TrimSpace(part)))
		}
		dst, err := netip.ParsePrefix(words[0])
		if err != nil {
			return nil, fmt.Errorf("%q is not a destination; write it as 10.0.0.0/8", Clip(words[0]))
		}
		if dst != dst.Masked() {
			return nil, fmt.Errorf("destination %s has bits outside its mask; write %s", dst, dst.Masked())
		}
		hop, err := netip.ParseAddr(words[2])
		if err != nil || hop.Zone() != "" || hop.Is4In6() || hop.IsUnspecified() || hop.IsMulticast() {
			return nil, fmt.Errorf("%q is not the address of a router; write it as 10.1.0.254", Clip(words[2]))
		}
		if hop.Is4() != dst.Addr().Is4() || dst.Addr().Is4In6() {
			return nil, fmt.Errorf("route %s via %s mixes IPv4 and IPv6; use one family", dst, hop)
		}
		if dst.Bits() == 0 {
			halves := "0.0.0.0/1 via %[2]s, 128.0.0.0/1 via %[2]s"
			if dst.Addr().Is6() {
				halves = "::/1 via %[2]s, 8000::/1 via %[2]s"
			}
			return nil, fmt.Errorf("it cannot set a default route; use --gateway; or with --internal, which has none, connect the container that leads out with driver-opt allowed_addresses=%[1]s, and write "+halves, dst, hop)
		}
		if slices.ContainsFunc(routes, func(r Route) bool { return r.Destination == dst }) {
			return nil, fmt.Errorf("destination %s appears twice; remove one", dst)
		}
		routes = append(routes, Route{Destination: dst, NextHop: hop})
	}
	return routes, nil
}
