package doctor

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
)

// ReadServices queries the engine for the swarm services on the plugins' networks.
func (f *Facts) ReadServices(ctx context.Context) (err error) {
	f.Services = map[string][]engine.Service{}
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			if n.VNI == 0 {
				continue // the network is not a swarm network
			}
			list, serr := f.Client.Services(ctx, n.ID)
			f.Services[n.ID], err = list, errors.Join(err, serr)
		}
	}
	return err
}

// checkServices finds services whose virtual address the plugin does not serve.
func checkServices(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			for _, s := range f.Services[n.ID] {
				if s.Addr.IsValid() && len(s.Tasks) > 0 && !slices.Contains(n.Services, s.Addr) {
					list = append(list, f.unservedService(p, s))
				}
			}
		}
	}
	return list
}

// unservedService returns the finding for a service. If the kernel is the cause, Docker's socket would not help.
func (f Facts) unservedService(p Plugin, s engine.Service) health.Finding {
	finding := health.ServiceUnserved.Of("service "+s.Name, "its address is %s", s.Addr)
	finding.Do = useDNSRR(s.Name)
	_, managed := DriverOf(p, f.Drivers)
	switch {
	case slices.Contains(f.Host.Lacks, hostinfo.PacketWrites):
		finding.Detail += ", which this kernel cannot serve in a user namespace"
	case slices.Contains(f.Host.TooOldFor, hostinfo.ServiceAddresses):
		finding.Detail += ", for which kernel " + f.Host.Kernel + " is too old"
		finding.Do += "; or boot Linux " + hostinfo.ServiceAddresses.Linux + " or later"
	case managed: // Only a managed plugin can get the socket.
		finding.Do += "; or, on each node, " + f.grantSocket(p)
	}
	return finding
}

// useDNSRR returns the advice after which services need no address.
func useDNSRR(services ...string) string {
	return health.UseDNSRR + strings.Join(services, " && "+health.UseDNSRR) + health.DNSRRCaution
}
