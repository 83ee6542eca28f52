package install

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/pluginfiles"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/cmd/weft/internal/manage/upgrade"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/safefile"
)

// Installation is a plugin that a host should run.
type Installation struct {
	Host     settings.Host
	Name     string
	Bundle   string // Bundle is a directory. If it is "", the installed version stays.
	Settings settings.Change
	// Confirm is called before an upgrade for which the user has to take a step first. Its error stops the upgrade. It may
	// be nil.
	Confirm func(context.Context) error
}

// Run checks the settings, runs the first steps, and then creates, upgrades or enables the plugin. It reports whether
// there was anything to do.
func (in Installation) Run(ctx context.Context, first []steps.Step) (changed bool, err error) {
	plugin, err := in.Host.Docker.Manage(ctx, in.Name)
	switch {
	case errors.Is(err, engine.ErrNoPlugin):
		return true, in.create(ctx, first)
	case err != nil:
		return false, err
	}
	if in.Settings.Values, err = in.withMissedEngineSettings(ctx, plugin); err != nil {
		return false, err
	}
	if in.Bundle != "" && (!hasBundleFiles(plugin.Dir, in.Bundle) || upgrade.Unfinished(plugin.Dir)) {
		return true, in.upgrade(ctx, plugin, first)
	}
	if damage := pluginfiles.Check(plugin.Dir); damage != nil && exists(plugin.Dir) {
		return false, fmt.Errorf("plugin %s: damaged: %w; unpack weft-plugin-*.tar.gz, and repeat this with weft-plugin/weft", in.Name, damage)
	}
	if _, err := in.Host.Check(plugin, in.Settings.Values); err != nil {
		return false, err
	}
	restarted, err := in.applyAfter(ctx, plugin, first)
	return restarted || len(first) > 0, err
}

func (in Installation) create(ctx context.Context, first []steps.Step) error {
	if in.Bundle == "" {
		return errors.New("install: this copy of weft has no bundle; unpack weft-plugin-*.tar.gz and type weft-plugin/weft install")
	}
	if err := upgrade.CheckBundle(in.Bundle); err != nil {
		return fmt.Errorf("bundle %s: %w", in.Bundle, err)
	}
	values, err := in.withEngineSettings(ctx, Plugin{})
	if err != nil {
		return err
	}
	in.Settings.Values = values
	planned, err := in.afterUpgrade(engine.Managed{Name: in.Name})
	if err != nil {
		return err
	}
	// After a power cut, a repeated command needs the bundle, and an enabled plugin needs its files.
	syncBundle := steps.Check(func(ctx context.Context) error {
		defer progress.Begin(ctx, "writing the bundle to the disk").End()
		return safefile.SyncFileSystem(in.Bundle)
	})
	syncPlugin := steps.Check(in.Host.Docker.Sync)
	_, err = in.applyAfter(ctx, planned, append(first, syncBundle, createStep(in.Host.Docker, in.Name, in.Bundle), syncPlugin))
	return err
}

// upgrade changes the settings last, because the installed version may lack some of them.
func (in Installation) upgrade(ctx context.Context, plugin *engine.Managed, first []steps.Step) error {
	in.Host.Warn = withoutRepeats(in.Host.Warn) // The plugin may restart twice.
	planned, err := in.replacePlugin(ctx, plugin, first)
	if err != nil {
		return err
	}
	if _, err := in.applyAfter(ctx, planned, nil); err != nil {
		return fmt.Errorf("weft is upgraded, but keeps its earlier settings: %w", err)
	}
	return nil
}

// replacePlugin runs the first steps and the upgrade, and returns the planned plugin. It locks the plugin before it
// compares the versions, so that no other command installs a newer one in between.
func (in Installation) replacePlugin(ctx context.Context, plugin *engine.Managed, first []steps.Step) (*engine.Managed, error) {
	if !in.Host.Runner.DryRun {
		lock, err := docker.LockPlugin(ctx, plugin)
		if err != nil {
			return nil, err
		}
		defer lock.Unlock()
	}
	config, err := in.bundleConfig()
	if err != nil {
		return nil, err
	}
	if err := in.refuseDowngrade(plugin.Config, config); err != nil {
		return nil, err
	}
	if err := in.CheckLiveUpgrade(ctx, plugin); err != nil {
		return nil, err
	}
	if _, err := in.Host.Check(plugin, nil); err != nil {
		return nil, fmt.Errorf("first correct the installed plugin with %s: %w", steps.Line(filepath.Join(in.Bundle, "weft"), "set"), err)
	}
	planned, err := in.afterUpgrade(*plugin)
	if err != nil {
		return nil, err
	}
	if err := upgrade.CheckBundle(in.Bundle); err != nil { // The first steps install the bundle's command.
		return nil, fmt.Errorf("bundle %s: %w", in.Bundle, err)
	}
	planned.Enabled = true
	if err := in.AnnounceUpgrade(ctx, plugin); err != nil {
		return nil, err
	}
	if damage := pluginfiles.Check(plugin.Dir); damage != nil {
		in.Host.Warn(fmt.Sprintf("plugin %s is damaged: %v; the bundle replaces its files", in.Name, damage))
	}
	works := func(ctx context.Context) error { return in.Host.Await(ctx, settings.AdminSocket(plugin)) }
	line := steps.Line("weft", "upgrade", "--plugin", in.Name, in.Bundle)
	replace := steps.Step{Line: line, Do: func(ctx context.Context) error {
		finish := in.Host.WatchRestart(ctx, plugin)
		defer finish(ctx)
		if err := upgrade.RunLocked(ctx, plugin, in.Bundle, works, in.Host.Warn); err != nil {
			return err
		}
		in.KeepPortsVisible(ctx, plugin)
		return nil
	}}
	return planned, in.Host.Runner.Run(ctx, append(first, replace)...)
}

func (in Installation) bundleConfig() ([]byte, error) {
	return input.ReadBytes(filepath.Join(in.Bundle, "config.json"), input.MaxFileSize)
}

func withoutRepeats(warn func(string)) func(string) {
	var seen sync.Map // An interrupt warns from another goroutine.
	return func(line string) {
		if _, repeated := seen.LoadOrStore(line, true); !repeated {
			warn(line)
		}
	}
}

// afterUpgrade returns a plugin as it will be with the bundle's version, and checks the settings against that.
func (in Installation) afterUpgrade(plugin engine.Managed) (*engine.Managed, error) {
	config, err := in.bundleConfig()
	if err != nil {
		return nil, err
	}
	plugin.Config = config
	_, err = in.Host.Check(&plugin, in.Settings.Values)
	return &plugin, err
}

// applyAfter runs the steps and applies the settings. If that fails, it undoes the steps. A dry run uses the planned
// plugin, which need not exist.
func (in Installation) applyAfter(ctx context.Context, planned *engine.Managed, list []steps.Step) (restarted bool, err error) {
	apply := steps.Step{Do: func(ctx context.Context) error {
		plugin, err := in.Host.Docker.Manage(ctx, in.Name)
		if err != nil {
			return err
		}
		restarted, err = in.Host.Apply(ctx, plugin, in.Settings)
		var disabled settings.DisabledError
		if isNew := planned.Dir == ""; isNew && errors.As(err, &disabled) {
			return disabled.Cause // The rollback removes the plugin.
		}
		return err
	}}
	err = in.Host.Runner.Run(ctx, append(list, apply)...)
	if err == nil && in.Host.Runner.DryRun {
		return in.Host.Apply(ctx, planned, in.Settings)
	}
	return restarted, err
}
