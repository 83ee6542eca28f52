package page

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"
)

const (
	connectionsTTL     = time.Second      // how long browsers share one response
	connectionsTimeout = 10 * time.Second // the time limit for reading the lists
)

// connectionsCache holds the last response of /connections.
type connectionsCache struct {
	mu      sync.Mutex // mu guards the fields below, and is held while the lists are read
	body    []byte
	err     error
	expires time.Time
}

// connections serves who has connected to whom. Browsers request it only while they show it.
func (p *page) connections(w http.ResponseWriter, r *http.Request) {
	body, err := p.cachedConnections(r.Context())
	if err != nil {
		http.Error(w, fmt.Sprintf("connections: %s; see `weft logs`", text(err.Error())), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(body) // after a write error, the browser polls again
}

// cachedConnections returns the last response while it is fresh. Canceling ctx does not abort the reading, because
// other requests share the result.
func (p *page) cachedConnections(ctx context.Context) ([]byte, error) {
	c := &p.lastConnections
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.expires) {
		return c.body, c.err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), connectionsTimeout)
	defer cancel()
	c.body, c.err = p.encodeConnections(ctx)
	c.expires = time.Now().Add(connectionsTTL)
	return c.body, c.err
}

// encodeConnections reads the lists of all networks, and returns them as a JSON array of [recording].
func (p *page) encodeConnections(ctx context.Context) ([]byte, error) {
	networks, err := p.Connections(ctx)
	if err != nil {
		return nil, err
	}
	docker := p.inventory(ctx)
	containers := docker.ContainerNames()
	recordings := []recording{}
	for _, n := range networks {
		n.SetNames(docker.Networks, containers)
		recordings = append(recordings, newRecording(n))
	}
	return json.Marshal(recordings)
}
