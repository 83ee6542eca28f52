package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/pluginfiles"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/safefile"
)

// probeTimeout is how long an enabled plugin has to show that it serves before a change.
const probeTimeout = 10 * time.Second

const clearedJoinWarning = "without JOIN, this host is cut off from its cluster, which still expects it; " +
	"to return: weft cluster join TOKEN; to go for good, return and run: weft cluster leave"

// Host is the host whose plugin is changed.
type Host struct {
	Docker docker.Client
	Root   string // Root is "/", or a test's directory.
	Runner steps.Runner
	Warn   func(line string)
	// Await waits until the plugin behind an admin socket serves, or has failed.
	Await func(ctx context.Context, adminSocket string) error
}

// Change is a change of settings.
type Change struct {
	Values  Values
	Restart bool // Restart restarts the plugin even if no value differs, and registers a driver that the engine lacks.
	// LeftCluster says that the host has left its cluster, so that clearing JOIN needs no warning.
	LeftCluster bool
	// Verify is called once the plugin serves. An error undoes the change. It may be nil.
	Verify func(ctx context.Context, adminSocket string) error
}

// Apply checks and makes a change, and leaves the plugin serving, even if it was disabled or had failed. After an error,
// the plugin is as it was, or the error says that it is disabled. Either result is on the disk. restarted is false if
// there was nothing to do.
func (h Host) Apply(ctx context.Context, plugin *engine.Managed, change Change) (restarted bool, err error) {
	if !h.Runner.DryRun {
		if _, err := h.Check(plugin, change.Values); err != nil { // A wrong value comes first, because the lock needs root.
			return false, err
		}
		lock, err := docker.LockPlugin(ctx, plugin)
		if err != nil {
			return false, err
		}
		defer lock.Unlock()
		defer func() { err = cmp.Or(err, safefile.SyncFileSystem(plugin.Dir)) }()
	}
	changes, err := h.Check(plugin, change.Values)
	if err != nil {
		return false, err
	}
	current, _, err := Read(plugin)
	if err != nil {
		return false, err
	}
	if token, changed := changes["JOIN"]; changed && token == "" && !change.LeftCluster {
		h.Warn(clearedJoinWarning)
	}
	verify := steps.Check(func(ctx context.Context) error {
		if change.Verify == nil {
			return nil
		}
		return change.Verify(ctx, AdminSocket(plugin))
	})
	served := h.serves(ctx, plugin)
	if served && len(changes) == 0 && !change.Restart {
		return false, h.Runner.Run(ctx, verify)
	}

	if change.Restart && !h.Runner.DryRun {
		if err := discardDoubtfulProof(ctx, plugin); err != nil {
			return false, err
		}
	}
	finish := h.WatchRestart(ctx, plugin)
	list := h.restartSteps(plugin, current, changes, served)
	err = h.Runner.Run(ctx, append(list, verify)...)
	if err == nil || served {
		finish(ctx)
	}
	if err != nil && !plugin.Enabled {
		return true, DisabledError{Cause: err, damage: pluginfiles.CheckProgram(plugin.Dir)}
	}
	if err != nil && h.isDisabled(ctx, plugin) {
		return true, fmt.Errorf("%w; the plugin is disabled now, so containers with its networks do not start; "+
			"fix that error, and repeat this command", err)
	}
	return true, err
}

// isDisabled reports whether the engine says that a plugin is disabled, also after an interrupt.
func (h Host) isDisabled(ctx context.Context, plugin *engine.Managed) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout)
	defer cancel()
	now, err := h.Docker.Manage(ctx, plugin.Name)
	return err == nil && !now.Enabled
}

// DisabledError is the failure of a change to a plugin that was disabled before.
type DisabledError struct {
	Cause  error
	damage error // Docker reports a damaged program only as a missing socket.
}

func (e DisabledError) Error() string {
	text := e.Cause.Error() + "; the plugin is still disabled"
	if e.damage != nil {
		text += fmt.Sprintf(", and damaged: %v; `weft doctor` says how to replace its files", e.damage)
	}
	return text
}

func (e DisabledError) Unwrap() error { return e.Cause }

// restartSteps returns the steps that restart the plugin with the changes. served says whether it serves now.
func (h Host) restartSteps(plugin *engine.Managed, current, changes Values, served bool) (list []steps.Step) {
	disable := docker.DisableStep(plugin, plugin.ShortName())
	enable := docker.EnableStep(plugin, plugin.ShortName())
	await := steps.Check(func(ctx context.Context) error {
		err := h.Await(ctx, AdminSocket(plugin))
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return errors.New("interrupted")
		}
		return fmt.Errorf("the plugin does not start: %w", err)
	})
	switch {
	case served:
		list = append(list, disable.UndoneBy(enable, await))
	case plugin.Enabled:
		list = append(list, disable.UndoneBy(enable))
	}
	if len(changes) > 0 {
		earlier := Values{}
		for name := range changes {
			earlier[name] = current[name]
		}
		list = append(list, setStep(plugin, changes).UndoneBy(setStep(plugin, earlier)))
	}
	return append(list, enable.UndoneBy(disable), await)
}

// serves reports whether the plugin serves now. A dry run trusts the engine, because it may lack root.
func (h Host) serves(ctx context.Context, plugin *engine.Managed) bool {
	if !plugin.Enabled || h.Runner.DryRun {
		return plugin.Enabled
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	return h.Await(ctx, AdminSocket(plugin)) == nil
}

func setStep(plugin *engine.Managed, values Values) steps.Step {
	set := func(ctx context.Context) error { return plugin.Set(ctx, values.Args()) }
	return docker.APIStep(set, append([]string{"plugin", "set", plugin.ShortName()}, values.Shown()...)...)
}

// AdminSocket returns the socket at which a plugin answers weft's commands.
func AdminSocket(plugin *engine.Managed) string {
	return filepath.Join(plugin.Dir, "propagated-mount", daemon.AdminSocket)
}
