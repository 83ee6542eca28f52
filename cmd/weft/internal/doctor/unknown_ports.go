package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/portreader"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// ReadPortReaders finds the containers that read ports from Docker. If there are any, it inspects those that use weft.
func (f *Facts) ReadPortReaders(ctx context.Context) error {
	if !slices.ContainsFunc(f.Engine.Containers, f.usesWeft) {
		return nil
	}
	candidates, err := f.inspectRunning(ctx, portreader.IsCandidate)
	if err != nil {
		return err
	}
	f.portReaders = portreader.Find(candidates)
	if len(f.portReaders) > 0 {
		f.running, err = f.inspectRunning(ctx, f.usesWeft)
	}
	return err
}

func (f Facts) inspectRunning(ctx context.Context, wanted func(engine.Container) bool) (list []engine.Container, err error) {
	for _, listed := range f.Engine.Containers {
		if listed.State.Status != "running" || !wanted(listed) {
			continue
		}
		c, err := f.Engine.Inspect(ctx, listed.ID)
		if errors.Is(err, engine.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("ports of container %s: %w", listed.Name, err)
		}
		list = append(list, c)
	}
	return list, nil
}

// checkUnknownPorts finds the containers on weft's networks whose ports a program expects from Docker in vain.
func checkUnknownPorts(f Facts) (list []health.Finding) {
	if len(f.portReaders) == 0 {
		return nil
	}
	networks := compare.Networks{}
	for _, n := range f.Engine.Networks {
		networks[n.Name] = compare.Network{Driver: n.Driver, Internal: n.Internal, EnableIPv6: n.EnableIPv6, Options: n.Options}
	}
	onWeft := func(e engine.Endpoint) bool { return f.isWeft(networks[e.NetworkName].Driver) }
	for _, c := range f.running {
		var effect string
		switch {
		case !c.State.Running || !slices.ContainsFunc(c.Endpoints, onWeft):
			continue
		case compare.ServiceOf(c, nil).PortsKnownByChance(networks, f.Engine.MajorVersion()):
			effect = "finds its ports only after some starts, with Docker before 29"
		case len(c.Ports) == 0:
			effect = "finds none of its ports"
		default:
			continue
		}
		for _, need := range f.portReaders.Needs(c) {
			finding := health.PortsUnknown.Of("container "+c.Name, "%s %s", need.Reader, effect).Doing("%s", need.Cure)
			if advice := f.engineEgressAdvice(c); need.Scrapes && advice != "" {
				finding.Do += "; or, if published ports and traffic to the outside may bypass policies: " + advice
			}
			list = append(list, finding)
		}
	}
	return list
}

// engineEgressAdvice says how to give a container's networks egress=engine. It returns "" if one of them would not take
// that option, as a LAN network or one with limits on egress.
func (f Facts) engineEgressAdvice(c engine.Container) string {
	var list []string
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			attached := slices.ContainsFunc(c.Endpoints, func(e engine.Endpoint) bool { return e.Network == n.ID })
			if !attached || n.Egress != record.EgressDriver {
				continue
			}
			if !f.takesEngineEgress(n) {
				return ""
			}
			list = append(list, netchange.AdviceFor(f.Engine, n, netchange.Option("egress", "engine")))
		}
	}
	return strings.Join(list, "; and ")
}

// takesEngineEgress reports whether a network has no option that needs egress=driver.
func (f Facts) takesEngineEgress(own status.Network) bool {
	n, _ := f.weftNetwork(own.ID)
	needsDriver := func(option string) bool { return own.Options[option] != "" || n.Options[option] != "" }
	hasPolicy := own.Options["policy"] != ""
	return own.Mode == record.ModeBridge && !own.HasEgressGateway() && !hasPolicy && !slices.ContainsFunc(driverEgressOptions, needsDriver)
}

// driverEgressOptions conflict with egress=engine on a bridge network.
var driverEgressOptions = []string{
	"bridge", "egress_allow", "reply", record.OptionHostFirewall, plugin.OptionHostBinding,
	"com.docker.network.bridge.gateway_mode_ipv4", "com.docker.network.bridge.gateway_mode_ipv6",
	"com.docker.network.bridge.trusted_host_interfaces", "com.docker.network.host_ipv4", "com.docker.network.host_ipv6",
}
