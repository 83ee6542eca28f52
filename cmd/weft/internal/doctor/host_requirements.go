package doctor

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
)

const (
	minFreeBytes  = 64 << 20
	minFreeInodes = 100
)

func checkResources(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		if p.Error != "" || p.Files.Limit == 0 { // the plugin's resources were not read
			continue
		}
		if p.Bytes < minFreeBytes {
			list = append(list, health.SpaceLow.Of(p.Socket, "%d MiB are left", p.Bytes>>20))
		} else if p.Inodes < minFreeInodes {
			list = append(list, health.SpaceLow.Of(p.Socket, "%d inodes are left", p.Inodes))
		}
		if p.Files.Open > p.Files.Limit/2 { // the plugin reserves a quarter of the limit for connections, and a quarter for everything else
			list = append(list, health.FilesLow.Of("", "%d of %d", p.Files.Open, p.Files.Limit))
		}
	}
	return list
}

// checkDefaultRoute reports a missing IPv4 default route if containers on a bridge need one.
func checkDefaultRoute(f Facts) []health.Finding {
	if slices.ContainsFunc(f.Host.Defaults, func(r hostinfo.Route) bool { return r.To.Addr().Is4() }) {
		return nil
	}
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			if (n.Mode == record.ModeBridge || n.Mode == record.ModeRouted) && n.Egress == record.EgressDriver && n.Endpoints > 0 &&
				slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Addr().Is4() }) {
				return []health.Finding{health.RouteMissing.Of("", "ip route show default prints nothing")}
			}
		}
	}
	return nil
}

func checkKernelFeatures(f Facts) (list []health.Finding) {
	for _, l := range f.Host.Lacks {
		switch {
		case l == hostinfo.PacketWrites:
			list = append(list, health.KernelRefuses.Of("", "kernel %s", f.Host.Kernel))
		case l.For == "":
			list = append(list, health.KernelUnfit.Of(l.Name, "kernel %s", f.Host.Kernel))
		default:
			list = append(list, health.KernelLacks.Of(l.Name, "needed for %s", l.For))
		}
	}
	return list
}

// checkKernelVersion lists the features that need a newer kernel.
func checkKernelVersion(f Facts) []health.Finding {
	var features []string
	for _, r := range f.Host.TooOldFor {
		features = append(features, r.Feature+": Linux "+r.Linux+" or later")
	}
	if len(features) == 0 {
		return nil
	}
	return []health.Finding{health.KernelOld.Of("kernel "+f.Host.Kernel, "%s", strings.Join(features, "; "))}
}
