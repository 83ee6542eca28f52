package engine

import (
	"context"
	"errors"
	"net/url"
)

// AutoRemoves reports whether a container has --rm, or is gone already.
func (e *Engine) AutoRemoves(ctx context.Context, container string) (bool, error) {
	var c struct{ HostConfig struct{ AutoRemove bool } }
	err := e.get(ctx, "/containers/"+url.PathEscape(container)+"/json", &c)
	if errors.Is(err, errNotFound) {
		return true, nil
	}
	return c.HostConfig.AutoRemove, err
}
