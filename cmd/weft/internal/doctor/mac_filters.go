package doctor

import (
	"context"
	"errors"
	"fmt"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/macfilter"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/terminal"
)

// gatewayProbe is the result of a container's ARP requests for its gateway.
type gatewayProbe struct {
	container string
	path      macfilter.Path
	verdict   macfilter.Verdict
}

// ProbeGateways lets one container of each LAN network send ARP requests for its gateway. Networks take turns, because
// VLANs share a switch port and its limit for ARP.
func (f *Facts) ProbeGateways(ctx context.Context) error {
	step := progress.Begin(ctx, "probing the gateways")
	defer step.End()
	f.gatewayProbes = map[string]gatewayProbe{}
	var errs []error
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			c, path, ok := f.newestOnLAN(n)
			if !ok {
				continue
			}
			step.Update("probing the gateway of %s", c.Name)
			probe := gatewayProbe{container: c.Name, path: path}
			pid, err := f.Engine.Process(ctx, c.ID)
			if err == nil && pid != 0 {
				probe.verdict, err = macfilter.DetectIn(ctx, pid, path)
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("whether container %s reaches its gateway: %w", c.Name, err))
			}
			f.gatewayProbes[n.ID] = probe
		}
	}
	return errors.Join(errs...)
}

// newestOnLAN returns the newest running container of a LAN network, because port security admits the first MAC
// addresses. The engine lists it first.
func (f Facts) newestOnLAN(n status.Network) (engine.Container, macfilter.Path, bool) {
	for _, c := range f.Engine.Containers {
		for _, e := range c.Endpoints {
			if e.Network != n.ID || c.State.Status != "running" {
				continue
			}
			if path, ok := macfilter.PathOf(n, e.IPv4); ok {
				return c, path, true
			}
		}
	}
	return engine.Container{}, macfilter.Path{}, false
}

// checkMACFilters finds networks whose gateway replies only to the host.
func checkMACFilters(f Facts) (list []health.Finding) {
	for id, probe := range f.gatewayProbes {
		if probe.verdict != macfilter.Filtered {
			continue
		}
		n, _ := f.weftNetwork(id)
		finding := health.MACFiltered.Of("network "+terminal.Short(id),
			"the gateway %s answers this host on %s, but not container %s", probe.path.Gateway, probe.path.Link, probe.container)
		list = append(list, finding.Doing("%s", macfilter.Remedy(n, probe.path)).About(id))
	}
	return list
}
