package engine

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
)

// StoppedManually reports whether docker stop or docker kill has ended a container's last run. The API does not tell
// that, and only root can read the engine's own files. For other users, the result is false.
//
// Upstream: Docker 29.6.0: daemon/kill.go, killWithSignal.
func (c Client) StoppedManually(ctx context.Context, id string) bool {
	info, err := c.Info(ctx)
	if err != nil {
		return false
	}
	data, err := os.ReadFile(filepath.Join(info.DockerRootDir, "containers", id, "config.v2.json"))
	if err != nil {
		return false
	}
	var stored struct{ HasBeenManuallyStopped bool }
	return json.Unmarshal(data, &stored) == nil && stored.HasBeenManuallyStopped
}
