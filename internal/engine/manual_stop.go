package engine

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
)

// StoppedManually reports whether docker stop or docker kill has ended a container's last run. The API does not tell
// that, and only root can read the engine's own files. For other users, it is not known.
//
// Upstream: Docker 29.6.0: daemon/kill.go, killWithSignal.
func (c Client) StoppedManually(ctx context.Context, id string) (stopped, known bool) {
	info, err := c.Info(ctx)
	if err != nil {
		return false, false
	}
	data, err := os.ReadFile(filepath.Join(info.DockerRootDir, "containers", id, "config.v2.json"))
	if err != nil {
		return false, false
	}
	var stored struct{ HasBeenManuallyStopped bool }
	err = json.Unmarshal(data, &stored)
	return stored.HasBeenManuallyStopped, err == nil
}
