package upgradenotes

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/remedy"
)

// VPNBypass is a host that shares a plain network with this one, and that the default route leads to, although this
// host's underlay is a VPN.
type VPNBypass struct {
	Host      string
	VPN, Link string // the links of the underlay and of the default route
}

// readVPNBypasses looks up the routes to the other hosts of plain overlay networks.
func (f *Facts) readVPNBypasses(ctx context.Context) error {
	from, hosts := f.plainTunnels()
	if len(hosts) == 0 {
		return nil
	}
	log := logrus.New()
	log.SetOutput(io.Discard)
	k, err := kernel.New(kernel.Config{Log: log})
	if err != nil {
		return err
	}
	defer k.Close()
	u, err := k.Underlay(ctx, from.String())
	if err != nil {
		return nil // Without its underlay, the host has no tunnel that works.
	}
	members := slices.SortedFunc(maps.Keys(hosts), netip.Addr.Compare)
	routes, vpns, err := k.MemberRoutes(ctx, from, members)
	if err != nil || !slices.Contains(vpns, u.Link) {
		return err
	}
	underlays := append(input.List(f.Settings["UNDERLAY"]), u.Link)
	for _, member := range members {
		if r := routes[member]; r.Default && len(r.Links) > 0 && !slices.Contains(underlays, r.Links[0]) {
			f.VPNBypasses = append(f.VPNBypasses, VPNBypass{Host: hosts[member], VPN: u.Link, Link: r.Links[0]})
		}
	}
	return nil
}

// plainTunnels returns this host's address of unencrypted tunnels, and the names of the hosts at their other ends.
func (f Facts) plainTunnels() (from netip.Addr, hosts map[netip.Addr]string) {
	hosts = map[netip.Addr]string{}
	for _, n := range f.Status.Networks {
		if n.VNI == 0 || n.Options["encrypted"] != "" {
			continue
		}
		from = n.Underlay
		for _, p := range f.Status.Cluster.Peers {
			if p.VTEP.IsValid() && slices.Contains(p.Networks, n.VNI) {
				hosts[p.VTEP] = p.Name
			}
		}
	}
	return from, hosts
}

// findTunnelsPastVPN finds the hosts that plain networks reach only past their VPN.
func findTunnelsPastVPN(f Facts) (notes []string) {
	for _, b := range f.VPNBypasses {
		set := "weft set UNDERLAY=" + b.VPN + "," + b.Link
		notes = append(notes, fmt.Sprintf("unencrypted networks stop sending to host %s, because its route leads through %s instead of %s; %s",
			b.Host, b.Link, b.VPN, remedy.StartVPN("run `"+set+"`")))
	}
	return notes
}
