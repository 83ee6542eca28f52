package doctor

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
)

// ReadEndpointOptions queries the engine for the options of the endpoints that may send from a whole subnet. Only the
// engine has the options as the user typed them.
func (f *Facts) ReadEndpointOptions(ctx context.Context) error {
	withSubnet := map[string]bool{} // the IDs of the endpoints that may send from a whole subnet
	for _, p := range f.Plugins {
		for _, e := range p.Endpoints {
			withSubnet[e.ID] = slices.ContainsFunc(e.AllowedAddrs, func(a netip.Prefix) bool { return !a.IsSingleIP() })
		}
	}
	f.EndpointOptions = map[string]map[string]string{}
	var errs []error
	for _, c := range f.Engine.Containers {
		if !slices.ContainsFunc(c.Endpoints, func(e engine.Endpoint) bool { return withSubnet[e.ID] }) {
			continue
		}
		running, err := f.Engine.Inspect(ctx, c.ID)
		if err != nil {
			errs = append(errs, fmt.Errorf("endpoint options of container %s: %w", c.Name, err))
			continue
		}
		for _, e := range running.Endpoints {
			f.EndpointOptions[e.ID] = e.DriverOpts
		}
	}
	return errors.Join(errs...)
}

// checkEndpointMisreads finds containers that may send from a whole subnet, although their option names one address.
func checkEndpointMisreads(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, e := range p.Endpoints {
			err := record.CheckAllowedAddresses(f.EndpointOptions[e.ID]["allowed_addresses"])
			if err == nil {
				continue
			}
			finding := health.MisreadOption.Of("container "+f.container(e.ID), "%v", err).About(e.ID)
			finding.Follows = "the container may send from every address of that subnet; a new network refuses this option"
			list = append(list, finding.Doing("correct the option and create the container again"))
		}
	}
	return list
}
