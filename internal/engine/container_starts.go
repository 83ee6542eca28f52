package engine

import (
	"context"
	"net/http"
	"net/url"
)

// InspectContainer returns a container. The engine answers only after a start in progress has ended, which takes up to
// a minute if the plugin was disabled.
func (m *Managed) InspectContainer(ctx context.Context, container string) (c Container, err error) {
	err = m.decode(ctx, "/containers/"+url.PathEscape(container)+"/json", &c)
	return c, err
}

// OutOfRetries reports whether a stopped container has used up the retries of --restart on-failure:N. The engine does
// not tell whether the user has ended the last run, so the exit codes of docker stop do not count.
func (e *Engine) OutOfRetries(ctx context.Context, container string) (bool, error) {
	const killed, terminated = 137, 143
	var c struct {
		RestartCount int
		HostConfig   struct {
			RestartPolicy struct{ MaximumRetryCount int }
		}
		State struct {
			ExitCode  int
			OOMKilled bool
		}
	}
	err := e.get(ctx, "/containers/"+url.PathEscape(container)+"/json", &c)
	limit := c.HostConfig.RestartPolicy.MaximumRetryCount
	stoppedByUser := c.State.ExitCode == terminated || c.State.ExitCode == killed && !c.State.OOMKilled
	return limit > 0 && c.RestartCount >= limit && !stoppedByUser, err
}

// StartContainer starts a container. It does nothing if the container runs.
func (m *Managed) StartContainer(ctx context.Context, container string) error {
	_, err := call(ctx, m.client, http.MethodPost, "/containers/"+url.PathEscape(container)+"/start", nil)
	return err
}
