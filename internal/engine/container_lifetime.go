package engine

import (
	"context"
	"errors"
	"net/url"
)

// Disposable reports whether a container never starts again once it has stopped: it has --rm, is a swarm's task, or
// has been removed.
func (e *Engine) Disposable(ctx context.Context, container string) (bool, error) {
	var c struct {
		Config     struct{ Labels map[string]string }
		HostConfig struct{ AutoRemove bool }
	}
	err := e.get(ctx, "/containers/"+url.PathEscape(container)+"/json", &c)
	if errors.Is(err, errNotFound) {
		return true, nil
	}
	return c.HostConfig.AutoRemove || c.Config.Labels["com.docker.swarm.task.id"] != "", err
}
