package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/safefile"
)

// errNoAccess marks the error of a command that cannot open the plugin's directory.
var errNoAccess = errors.New("run this with sudo, on Docker's host")

// LockPlugin keeps other commands from changing a plugin. It then reads the plugin again, because one of them may just
// have done so. The lock is on the plugin's directory, which the engine keeps in an upgrade.
func LockPlugin(ctx context.Context, plugin *engine.Managed) (safefile.Lock, error) {
	lock, err := safefile.LockDir(plugin.Dir)
	switch {
	case errors.Is(err, safefile.ErrLocked):
		return lock, fmt.Errorf("plugin %s: another weft command is changing it; wait until that ends", plugin.ShortName())
	case errors.Is(err, fs.ErrPermission), errors.Is(err, fs.ErrNotExist):
		return lock, fmt.Errorf("plugin %s: %w; %w", plugin.ShortName(), errors.Unwrap(err), errNoAccess)
	case err != nil:
		return lock, err
	}
	if err := plugin.Reload(ctx); err != nil {
		lock.Unlock()
		return safefile.Lock{}, err
	}
	return lock, nil
}

// LockPluginIfPossible is LockPlugin for the commands that lead away from weft, and need none of the plugin's files.
// They go on without the lock if the user is not root, or if the directory is gone.
func LockPluginIfPossible(ctx context.Context, plugin *engine.Managed) (safefile.Lock, error) {
	lock, err := LockPlugin(ctx, plugin)
	if errors.Is(err, errNoAccess) {
		return safefile.Lock{}, nil
	}
	return lock, err
}

// EnableStep returns the step that starts a locked plugin. It shows the plugin as name.
func EnableStep(plugin *engine.Managed, name string) steps.Step {
	return APIStep(plugin.Enable, "plugin", "enable", name)
}

// DisableStep returns the step that stops a locked plugin. It shows the plugin as name.
func DisableStep(plugin *engine.Managed, name string) steps.Step {
	return APIStep(plugin.Disable, "plugin", "disable", "-f", name)
}
