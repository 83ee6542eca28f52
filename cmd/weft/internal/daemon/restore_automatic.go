package daemon

import (
	"context"
	"path/filepath"
	"time"

	"github.com/moby/sys/mountinfo"

	"github.com/weftnet/weft/cmd/weft/internal/daemon/restore"
	"github.com/weftnet/weft/internal/supervise"
)

// autoRestore restores lost networks automatically if the plugin has access to the engine's socket. It runs in the
// background, because the engine does not respond until its plugins have started.
func (d *daemon) autoRestore(ctx context.Context) {
	id := managedPluginID(d.settings.state)
	if id == "" || !hasEngineSocket() {
		return
	}
	d.loops.Go(ctx, "restoring networks", func(ctx context.Context) error {
		select {
		case <-d.components.cluster.KeyReady(): // An overlay network is checked against those of other hosts.
		case <-ctx.Done():
			return nil
		}
		e, err := queryEngine(ctx)
		for ; err != nil && ctx.Err() == nil; e, err = queryEngine(ctx) {
			supervise.Sleep(ctx, time.Second)
		}
		if err != nil {
			return err
		}
		managed, err := e.Drivers(ctx)
		if err != nil {
			return err
		}
		list, err := restore.Lost(ctx, e, managed[id])
		if err != nil {
			return err
		}
		created := false
		for _, n := range list {
			res, err := d.restorer.Network(ctx, n)
			for _, line := range DescribeRestore(n, res, err) {
				d.log.Warn(line)
			}
			created = created || err == nil && res.Created
		}
		if created {
			d.log.Warn(NotRestored)
		}
		<-ctx.Done() // The supervisor would restart this function if it returned.
		return nil
	})
}

// managedPluginID returns the plugin's ID in the engine, taken from the source path of its state mount, or "" if
// the engine did not start the plugin.
func managedPluginID(state string) string {
	_, id := filepath.Split(managedPluginDir(state))
	return id
}

// managedPluginDir returns the path of a managed plugin's directory within its file system, DATA-ROOT/plugins/ID, or ""
// for a plain process.
func managedPluginDir(state string) string {
	mounts, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
		found := m.Mountpoint == state && filepath.Base(m.Root) == "propagated-mount"
		return !found, found
	})
	if err != nil || len(mounts) == 0 {
		return ""
	}
	return filepath.Dir(mounts[0].Root)
}
