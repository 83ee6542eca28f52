package daemon

import (
	"context"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/displayname"
	"github.com/weftnet/weft/internal/engine"
)

const (
	// errorNamesTimeout is how long the reply to a failed call waits for names from the engine.
	//
	// The engine serves the lists of networks and containers during a call; inspecting one container would wait for
	// its lock.
	errorNamesTimeout = 500 * time.Millisecond
	// errorNamesPause is how long the engine is not queried after a failed query. An engine that is starting calls the
	// plugin before it serves its own API.
	errorNamesPause = 10 * time.Second
)

// rewordError prepares the error of a call for the user.
func (d *daemon) rewordError(ctx context.Context, text string) string {
	return d.settings.installation().Adapt(d.nameError(ctx, text))
}

// nameError puts the known names of networks and containers into the error of a call.
func (d *daemon) nameError(ctx context.Context, text string) string {
	if !displayname.Needed(text) {
		return text
	}
	if hasEngineSocket() {
		text = d.errorNames.replace(ctx, text)
	}
	if p, err := d.recoveredComponents(); err == nil {
		text = p.driver.WithContainerNames(text)
	}
	return text
}

// queryEngine lists the engine's networks and containers. The engine serves these lists while it waits for the plugin,
// whereas a query for one container would wait for that container's lock.
//
// Upstream: Docker 29.6.0: daemon/inspect.go, containerInspect.
func queryEngine(ctx context.Context) (*engine.Engine, error) {
	return engine.NewClient(engineSocket).Query(ctx)
}

// errorNames queries the engine for the names in errors.
type errorNames struct {
	query func(context.Context) (*engine.Engine, error)

	mu       sync.Mutex // mu guards failedAt, and is held during a query.
	failedAt time.Time
}

// replace returns text with the engine's names. It returns text unchanged rather than wait for another query or miss
// the call's deadline.
func (n *errorNames) replace(ctx context.Context, text string) string {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < 2*errorNamesTimeout {
		return text
	}
	if !n.mu.TryLock() {
		return text
	}
	defer n.mu.Unlock()
	if time.Since(n.failedAt) < errorNamesPause {
		return text
	}
	ctx, cancel := context.WithTimeout(ctx, errorNamesTimeout)
	defer cancel()
	e, err := n.query(ctx)
	if err != nil {
		n.failedAt = time.Now()
		return text
	}
	return e.DisplayNames().Replace(text)
}
