package docker

import (
	"context"

	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/safefile"
)

// Sync makes the engine's changes so far survive a power cut. The engine flushes neither the files that it unpacks, nor
// its renames and deletions. An interrupt does not cancel Sync.
//
// Upstream: Docker 29.6.0: daemon/pkg/plugin/manager_linux.go, upgradePlugin.
func (c Client) Sync(ctx context.Context) error {
	defer progress.Begin(ctx, "writing Docker's changes to the disk").End()
	info, err := c.Info(context.WithoutCancel(ctx))
	if err != nil {
		return err
	}
	return safefile.SyncFileSystem(info.DockerRootDir)
}
