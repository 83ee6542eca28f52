package engine

import (
	"context"
	"errors"
	"net/url"
	"time"
)

// LastStart is the outcome of the last attempt to start a container.
type LastStart struct {
	Error    string    // Error is empty if the start succeeded.
	Restarts bool      // Restarts is set if the container has a restart policy.
	Finished time.Time `json:",omitzero"` // Finished is when the container exited; zero if it has never run.
}

// LastStart inspects a container. It returns the zero value if the container has been removed.
func (e *Engine) LastStart(ctx context.Context, container string) (LastStart, error) {
	var c struct {
		State struct {
			Error      string
			FinishedAt time.Time
		}
		HostConfig struct{ RestartPolicy struct{ Name string } }
	}
	err := e.get(ctx, "/containers/"+url.PathEscape(container)+"/json", &c)
	if errors.Is(err, errNotFound) {
		return LastStart{}, nil
	}
	policy := c.HostConfig.RestartPolicy.Name
	return LastStart{Error: c.State.Error, Restarts: policy != "" && policy != "no", Finished: c.State.FinishedAt}, err
}
