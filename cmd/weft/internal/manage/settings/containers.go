package settings

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/internal/engine"
)

// forgetsEndpointsSince is the first major version of Docker that forgets a plugin's endpoints when it registers again.
//
// Upstream: Docker 29.0.0, 29.6.0 (not 28.5.2): daemon/libnetwork/drivers/remote/driver.go, Register, newDriver.
const forgetsEndpointsSince = 29

// container is a container that needs the plugin to start.
type container struct {
	engine.Container
	// losesEndpoints is true if the engine forgets the container's endpoints when the plugin registers again.
	losesEndpoints bool
}

// inSameRun reports whether an earlier record is of this container, which has not started, stopped or failed since.
func (c container) inSameRun(earlier container) bool {
	now, then := c.State, earlier.State
	return c.ID == earlier.ID && now.Running == then.Running && now.Error == then.Error && now.FinishedAt.Equal(then.FinishedAt)
}

// WatchRestart notes the state of the plugin's containers before it restarts. Call finish once it serves again: that
// starts the containers whose start has failed in between or at a boot without the plugin, and names those that need
// the user's attention.
//
// Docker retries a call to a disabled plugin for about 15 seconds, so most container starts outlast a restart. For
// the others, Docker records the error but not its time, so the states before and after are compared.
func (h Host) WatchRestart(ctx context.Context, plugin *engine.Managed) (finish func(context.Context)) {
	warnUnlisted := func(err error) {
		h.Warn(fmt.Sprintf("%v; look in docker ps -a for containers that could not start meanwhile", err))
	}
	before, err := h.containers(ctx, plugin)
	if err != nil {
		return func(context.Context) { warnUnlisted(err) }
	}
	return func(ctx context.Context) {
		ctx = context.WithoutCancel(ctx)
		after, err := h.containers(ctx, plugin)
		if err != nil {
			warnUnlisted(err)
			return
		}
		h.recoverContainers(ctx, plugin, before, after)
	}
}

func (h Host) recoverContainers(ctx context.Context, plugin *engine.Managed, before, after []container) {
	var needRestart, failedEarlier []string
	for _, c := range after {
		unchanged := slices.ContainsFunc(before, c.inSameRun)
		failed := !c.State.Running && c.State.Error != ""
		foundDisabled := strings.Contains(c.State.Error, "plugin "+plugin.Name+" found but disabled")
		// A power cut in the middle of a change leaves the plugin disabled at boot. If it was enabled before this command,
		// the user has chosen to leave the container down.
		missedBoot := foundDisabled && c.Restarts() && !plugin.Enabled
		switch {
		case failed && (!unchanged || missedBoot):
			start := func(ctx context.Context) error { return plugin.StartContainer(ctx, c.ID) }
			if err := h.Runner.Run(ctx, docker.APIStep(start, "start", c.Name)); err != nil {
				h.Warn(fmt.Sprintf("container %s does not start: %v; try again in a minute: docker start %[1]s", c.Name, err))
			}
		case failed && (foundDisabled || strings.Contains(c.State.Error, plugin.ID)): // The ID is in the path of the plugin's socket.
			failedEarlier = append(failedEarlier, c.Name)
		case c.State.Running && unchanged && c.losesEndpoints:
			needRestart = append(needRestart, c.Name)
		}
	}
	if len(failedEarlier) > 0 {
		h.Warn("some containers could not start earlier, while the plugin was disabled; if they should run: docker start " + strings.Join(failedEarlier, " "))
	}
	if len(needRestart) > 0 && !h.declinedToRegister(ctx, plugin) {
		h.Warn("note: containers keep running, but the plugin has to register with Docker again. Since Docker 29, " +
			"these may then need a restart before a docker network connect or disconnect: " + strings.Join(needRestart, ", "))
	}
}

// containers returns the containers on the networks whose driver or IPAM driver is the plugin, sorted by name.
func (h Host) containers(ctx context.Context, plugin *engine.Managed) (list []container, err error) {
	e, err := h.Docker.Query(ctx)
	if err != nil {
		return nil, err
	}
	isPlugin := func(driver string) bool { return driver == plugin.Name || driver == plugin.ShortName() }
	for _, c := range e.Containers {
		var usesDriver, usesIPAM bool
		for _, n := range e.Networks {
			if isAttached(c, n) {
				usesDriver = usesDriver || isPlugin(n.Driver)
				usesIPAM = usesIPAM || isPlugin(n.IPAM.Driver)
			}
		}
		if !usesDriver && !usesIPAM {
			continue
		}
		details, err := plugin.InspectContainer(ctx, c.ID)
		if errors.Is(err, engine.ErrNoResponse) {
			return nil, err
		}
		if err != nil || details.Config.Labels["com.docker.swarm.task.id"] != "" {
			continue // The container was removed meanwhile, or a swarm replaces it by itself.
		}
		losesEndpoints := usesDriver && e.MajorVersion() >= forgetsEndpointsSince
		list = append(list, container{Container: details, losesEndpoints: losesEndpoints})
	}
	slices.SortFunc(list, func(a, b container) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// isAttached also compares names, because a container that has never started has only what the user typed.
func isAttached(c engine.Container, n engine.Network) bool {
	return slices.ContainsFunc(c.Endpoints, func(ep engine.Endpoint) bool {
		return ep.Network == n.ID || ep.NetworkName == n.Name || ep.NetworkName == n.ID
	})
}
