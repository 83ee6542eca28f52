package engine

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"syscall"
	"time"
)

// slowTimeout limits a request that waits for the engine's work. The engine may wait 20 s for a plugin's process,
// unpack on a slow disk, or hold a container's lock while it waits for a disabled plugin.
const slowTimeout = 3 * time.Minute

// Client calls the API of one engine. It keeps no connection open.
type Client struct{ Socket string }

// NewClient returns a client of the engine behind a socket.
func NewClient(socket string) Client { return Client{Socket: socket} }

// openSlow is like open, for the queries of a command that must not give up because the engine is busy or starting.
// api is the minor number of the newest API version to use.
func (c Client) openSlow(api int) *Engine {
	transport := newTransport(c.Socket)
	transport.newest = api
	return &Engine{itemLimit: maxItemSize, client: &http.Client{Timeout: slowTimeout, Transport: transport}}
}

// responseError returns the engine's message in a failed response, or else the HTTP status.
func responseError(resp *http.Response) error {
	failure := struct{ Message string }{resp.Status}
	_ = json.NewDecoder(io.LimitReader(resp.Body, maxChangeSize)).Decode(&failure) // A proxy may not send JSON.
	return errors.New(failure.Message)
}

// adviseStart adds a remedy to the error of a query if no engine listens.
func adviseStart(err error) error {
	if errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("%w; install or start Docker, or set DOCKER_HOST to its socket", err)
	}
	return err
}
