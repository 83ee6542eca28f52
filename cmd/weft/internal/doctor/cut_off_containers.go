package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
)

// ReadContainerFaults runs the checks of `weft explain` in the running containers on weft's networks. It stops at the
// first error, because an engine that hangs would make each container wait.
func (f *Facts) ReadContainerFaults(ctx context.Context) error {
	src := explain.Sources{Engine: f.Engine}
	for _, p := range f.Plugins {
		src.Hosts = append(src.Hosts, p.Host)
	}
	f.faults = map[string]explain.Faults{}
	f.containerDNS = map[string]explain.DNSSettings{}
	f.autoRemove = map[string]bool{}
	f.inspected = map[string]engine.Container{}
	for _, c := range f.Engine.Containers {
		if !explain.HasProcess(c) || !f.dependsOnWeft(c) {
			continue
		}
		if err := f.readFaultsOf(ctx, src, c); err != nil && !errors.Is(err, engine.ErrNotFound) {
			return fmt.Errorf("check the interfaces of containers: %s: %w", c.Name, err)
		}
	}
	return nil
}

func (f *Facts) readFaultsOf(ctx context.Context, src explain.Sources, c engine.Container) error {
	details, err := f.Engine.Inspect(ctx, c.ID)
	if err != nil {
		return err
	}
	f.inspected[c.ID] = details
	f.autoRemove[c.Name] = details.HostConfig.AutoRemove
	if details.State.Paused || details.State.Pid == 0 {
		return nil
	}
	if !explain.IsSidecar(c) {
		f.containerDNS[c.ID] = explain.ReadDNSSettings(details)
		f.faults[c.ID], err = explain.CheckContainer(ctx, src, details)
		return err
	}
	stranded, err := explain.IsStranded(ctx, f.Engine, details)
	if stranded {
		f.strandedSidecars = append(f.strandedSidecars, c)
	}
	return err
}

// lacksNameserver reports whether the host's resolv.conf is missing, or names no server.
func lacksNameserver(root string) bool {
	config, err := stubresolver.ReadResolvConf(filepath.Join(root, "etc/resolv.conf"))
	return errors.Is(err, os.ErrNotExist) || err == nil && len(config.Servers) == 0
}

// checkCutOffContainers reports the running containers whose interface is gone or down.
func checkCutOffContainers(f Facts) []health.Finding {
	containers := f.containersWith(func(x explain.Faults) bool { return len(x.Interfaces) > 0 })
	if len(containers) == 0 {
		return nil
	}
	var causes []string
	for _, c := range containers {
		causes = append(causes, f.faults[c.ID].Interfaces...)
	}
	finding := health.ContainerCutOff.Of("", "%s", strings.Join(causes, "; "))
	finding = finding.RestartingBy(f.restartAdvice(containerNames(containers)...))
	if network := f.cutNetworkOf(containers); network != "" { // Without the parent, a restart leaves a container stopped.
		finding = finding.Doing("first fix network %s, then: %s", network, finding.Do)
	}
	return []health.Finding{finding}
}

// cutNetworkOf returns the name of a network of the containers that is cut off as a whole, or "".
func (f Facts) cutNetworkOf(containers []engine.Container) string {
	cut := map[string]bool{}
	for _, finding := range checkPlugins(f) {
		if finding.Code == health.NetworkCut {
			cut[finding.ID] = true
		}
	}
	for _, c := range containers {
		for _, e := range c.Endpoints {
			if cut[e.Network] {
				return e.NetworkName
			}
		}
	}
	return ""
}

// checkResolvers reports the running containers that have no DNS server for outside names.
func checkResolvers(f Facts) []health.Finding {
	containers := f.containersWith(func(x explain.Faults) bool { return x.NoResolver })
	if len(containers) == 0 {
		return nil
	}
	code := health.ResolverMissing
	if f.noNameserver { // A restart would not help, and a site without DNS may want it so.
		code = health.HostResolverMissing
	}
	names := containerNames(containers)
	finding := code.Of("", "%s", strings.Join(names, ", "))
	return []health.Finding{finding.RestartingBy(f.restartAdvice(names...))}
}

// containersWith returns the containers that have a fault, sorted by name.
func (f Facts) containersWith(fault func(explain.Faults) bool) (list []engine.Container) {
	if f.Engine == nil {
		return nil
	}
	for _, c := range f.Engine.Containers {
		if fault(f.faults[c.ID]) {
			list = append(list, c)
		}
	}
	slices.SortFunc(list, func(a, b engine.Container) int { return strings.Compare(a.Name, b.Name) })
	return list
}
