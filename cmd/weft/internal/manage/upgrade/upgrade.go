// Package upgrade replaces a managed plugin with a bundle: a directory with config.json and rootfs.
//
// The engine keeps a plugin's state and settings only in an upgrade, and upgrades only from a registry. So this package
// runs a temporary read-only registry on the loopback interface. It also serves the installed version for a rollback,
// and saves that version on disk in case the command is killed. It never reads or writes the plugin's records.
//
// Entry points: [Run], [RunLocked].
//
// Upstream: Docker 29.6.0: daemon/pkg/plugin/backend_linux.go, Upgrade.
package upgrade

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/pluginfiles"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/safefile"
)

// These are the tags of the new and the earlier version in the registry.
const (
	tagBundle  = "bundle"
	tagEarlier = "earlier"
)

// checkTimeout is how long a plugin has to show that it serves, if the last upgrade was not finished.
const checkTimeout = 15 * time.Second

var (
	errInterrupted = errors.New("interrupted")
	errUnchanged   = fmt.Errorf("%w; nothing is changed", errInterrupted)
)

// Run upgrades the plugin to the bundle in dir and enables it. works waits until the plugin serves. If works or another
// step fails, or if ctx ends, Run rolls back to the earlier version. say prints lines for the user.
func Run(ctx context.Context, plugin *engine.Managed, dir string, works func(context.Context) error, say func(string)) error {
	lock, err := docker.LockPlugin(ctx, plugin)
	if err != nil && ctx.Err() != nil {
		return errUnchanged
	}
	if err != nil {
		return err
	}
	defer lock.Unlock()
	return RunLocked(ctx, plugin, dir, works, say)
}

// RunLocked is [Run] for a caller that holds the plugin's lock.
func RunLocked(ctx context.Context, plugin *engine.Managed, dir string, works func(context.Context) error, say func(string)) error {
	step := progress.Begin(ctx, "packing the installed version")
	defer step.End()
	earlier, unfinished, err := earlierVersion(ctx, plugin, works)
	if err != nil {
		return err
	}
	if unfinished {
		say("the last upgrade was not finished; if this one fails, the version from before that one runs again")
	}
	if ctx.Err() != nil {
		return errUnchanged
	}
	step.Update("packing the bundle")
	bundle, err := packBundle(dir, earlier)
	if err != nil {
		return fmt.Errorf("bundle %s: %w", dir, err)
	}
	if ctx.Err() != nil {
		return errUnchanged
	}
	step.Update("saving both versions on the disk")
	// A repeated command needs the bundle. And what is flushed now does not prolong the time without the plugin.
	if err := cmp.Or(safefile.SyncFileSystem(dir), safefile.SyncFileSystem(plugin.Dir)); err != nil {
		return fmt.Errorf("nothing is changed: %w", err)
	}
	addr, stop, err := listen(ctx, newRegistry(map[string]image{tagBundle: bundle, tagEarlier: earlier}))
	if err != nil {
		return err
	}
	defer stop()

	// Reading the privileges also proves that the engine reaches the registry, while the plugin still runs.
	remote := addr + "/" + repository + ":"
	privileges := map[string]json.RawMessage{}
	for _, tag := range []string{tagBundle, tagEarlier} {
		privileges[tag], err = plugin.Privileges(ctx, remote+tag)
		if ctx.Err() != nil {
			return errUnchanged
		}
		if err != nil {
			return fmt.Errorf("nothing is changed: %w; run this on Docker's host, and let it connect to 127.0.0.1", err)
		}
	}

	canRollBack := earlier.layer != nil
	if canRollBack {
		if err := saveVersion(plugin.Dir, earlier); err != nil {
			return fmt.Errorf("nothing is changed: save the installed version: %w", err)
		}
	}

	// The engine completes a change even if its client has left, so an interrupt only takes effect between changes.
	changes := context.WithoutCancel(ctx)
	replaced := unfinished // replaced is true if the installed files may differ from the earlier version's
	start := func(ctx context.Context, tag string, replace bool) error {
		step.Update("stopping the plugin")
		if err := plugin.Disable(changes); err != nil {
			return err
		}
		if replace && ctx.Err() == nil {
			step.Update("replacing the plugin's files")
			if err := clearInterruptedSwap(plugin.Dir); err != nil {
				return err
			}
			err := plugin.Upgrade(changes, remote+tag, privileges[tag])
			replaced = replaced || err == nil || errors.Is(err, engine.ErrNoResponse)
			if err != nil {
				return err
			}
			// No power cut may leave an enabled plugin with empty files. A rollback goes on even if the disk fails.
			if err := safefile.SyncFileSystem(plugin.Dir); err != nil && tag == tagBundle {
				return err
			}
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		step.Update("starting the plugin")
		if err := plugin.Enable(changes); err != nil {
			return err
		}
		return works(ctx)
	}
	stopSaying := context.AfterFunc(ctx, func() {
		if !canRollBack {
			return
		}
		say("interrupted: going back to the earlier version. A second interrupt may leave the plugin disabled until you repeat this command")
	})
	defer stopSaying()
	failed := start(ctx, tagBundle, true)
	if failed == nil {
		return deleteVersion(plugin.Dir)
	}
	if ctx.Err() != nil {
		failed = errInterrupted
	}
	if !canRollBack {
		return fmt.Errorf("bundle %s: %w; the earlier version was damaged, so it cannot run again; see weft doctor", dir, failed)
	}
	// An upgrade that the engine reports as failed leaves the earlier files in place, so they are not installed again.
	// On a full disk, a second upgrade would fail too.
	if err := start(changes, tagEarlier, replaced); err != nil {
		if err.Error() == failed.Error() {
			return fmt.Errorf("bundle %s: %w; the earlier version fails too; see weft doctor", dir, failed)
		}
		return fmt.Errorf("bundle %s: %w; the earlier version fails too: %w; see weft doctor", dir, failed, err)
	}
	if err := deleteVersion(plugin.Dir); err != nil {
		say(err.Error())
	}
	return fmt.Errorf("bundle %s: %w; the earlier version runs again", dir, failed)
}

// earlierVersion returns the version to roll back to. That is the installed version, unless the last upgrade is
// unfinished: then a saved version exists, and the plugin does not serve.
func earlierVersion(ctx context.Context, plugin *engine.Managed, works func(context.Context) error) (im image, unfinished bool, err error) {
	saved, unfinished, err := loadVersion(plugin.Dir)
	if err != nil {
		return image{}, false, err
	}
	if unfinished && plugin.Enabled {
		ctx, cancel := context.WithTimeout(ctx, checkTimeout)
		defer cancel()
		unfinished = works(ctx) != nil
	}
	if unfinished {
		var installed map[string]any
		if err := json.Unmarshal(plugin.Config, &installed); err != nil {
			return image{}, false, fmt.Errorf("plugin %s: its configuration: %w", plugin.Name, err)
		}
		saved.config.keepMountSources(lowerKeys(installed))
		return saved, true, nil
	}
	if pluginfiles.CheckProgram(plugin.Dir) != nil {
		im, err = damagedVersion(plugin)
	} else {
		im, err = pack(plugin.Config, filepath.Join(plugin.Dir, "rootfs"))
	}
	if errors.Is(err, errNotWeft) {
		return image{}, false, fmt.Errorf("plugin %s: not weft; choose another one with --plugin", plugin.Name)
	} else if err != nil {
		return image{}, false, fmt.Errorf("copy the installed version: %w; run this as root, on Docker's host", err)
	}
	return im, false, nil
}

// Unfinished reports whether the last upgrade of the plugin in a directory was killed before any version served.
func Unfinished(pluginDir string) bool {
	_, err := os.Stat(filepath.Join(pluginDir, savedFile))
	return err == nil
}
