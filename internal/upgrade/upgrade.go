// Package upgrade replaces a managed plugin with a bundle: a directory with config.json and rootfs.
//
// The engine keeps a plugin's state and settings only in an upgrade, and upgrades only from a registry. So this package
// is a read-only registry on the loopback for that moment. It also serves the installed version, to go back to it. It
// never reads or writes the plugin's records. A lock on the plugin's directory keeps out a second upgrade.
//
// Entry point: [Run].
package upgrade

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/weftnet/weft/internal/engine"
)

// The tags of the two versions in the registry.
const (
	tagBundle  = "bundle"
	tagEarlier = "earlier"
)

// Run upgrades the plugin to the bundle in dir and enables it. works waits until the plugin serves. If it does not, or
// if another step fails, Run enables the earlier version again. Once the plugin is stopped, Run ignores the end of ctx.
func Run(ctx context.Context, plugin *engine.Managed, dir string, works func(context.Context) error) error {
	lock, err := os.Open(plugin.Dir)
	if err != nil {
		return fmt.Errorf("lock the plugin: %w; run this as root, on Docker's host", err)
	}
	defer func() { _ = lock.Close() }()
	if errors.Is(syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		return fmt.Errorf("plugin %s: another weft upgrade is running; wait until it ends", plugin.Name)
	}
	earlier, err := pack(plugin.Config, filepath.Join(plugin.Dir, "rootfs"))
	if errors.Is(err, errNotWeft) {
		return fmt.Errorf("plugin %s: not weft; choose another one with --plugin", plugin.Name)
	} else if err != nil {
		return fmt.Errorf("copy the installed version: %w; run this as root, on Docker's host", err)
	}
	bundle, err := packBundle(dir, earlier)
	if err != nil {
		return fmt.Errorf("bundle %s: %w", dir, err)
	}
	addr, stop, err := listen(ctx, newRegistry(map[string]image{tagBundle: bundle, tagEarlier: earlier}))
	if err != nil {
		return err
	}
	defer stop()

	// This also shows that the engine reaches the registry, while the plugin still runs.
	remote := addr + "/" + repository + ":"
	privileges := map[string]json.RawMessage{}
	for _, tag := range []string{tagBundle, tagEarlier} {
		if privileges[tag], err = plugin.Privileges(ctx, remote+tag); err != nil {
			return fmt.Errorf("nothing is changed: %w; run this on Docker's host, and let it connect to 127.0.0.1", err)
		}
	}

	ctx = context.WithoutCancel(ctx)
	replaced := false
	start := func(tag string, replace bool) error {
		if err := plugin.Disable(ctx); err != nil {
			return err
		}
		if replace {
			err := plugin.Upgrade(ctx, remote+tag, privileges[tag])
			replaced = err == nil || errors.Is(err, engine.ErrNoAnswer)
			if err != nil {
				return err
			}
		}
		if err := plugin.Enable(ctx); err != nil {
			return err
		}
		return works(ctx)
	}
	failed := start(tagBundle, true)
	if failed == nil {
		return nil
	}
	// An upgrade that the engine reports as failed leaves the earlier files in place. On a full disk, a second one would
	// fail too.
	if err := start(tagEarlier, replaced); err != nil {
		return fmt.Errorf("bundle %s: %w; the earlier version fails too: %w; see weft doctor", dir, failed, err)
	}
	return fmt.Errorf("bundle %s: %w; the earlier version runs again", dir, failed)
}
