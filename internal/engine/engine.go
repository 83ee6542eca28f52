package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/weftnet/weft/internal/progress"
)

const (
	// Socket is where the engine listens unless DOCKER_HOST says otherwise.
	Socket = "/var/run/docker.sock"
	// maxItemSize limits the JSON of one container or network. Labels alone may take 65 MB.
	maxItemSize = 256 << 20
)

// Tests raise these timeouts.
var (
	headerTimeout   = 5 * time.Second  // headerTimeout limits the wait for the response header.
	responseTimeout = 30 * time.Second // responseTimeout limits the whole response.
)

// Engine is a snapshot of the Docker Engine's containers and networks, and a client for further queries.
type Engine struct {
	Version    string // Version is the engine's version, such as 28.5.2.
	BuildTime  string // BuildTime is in the format of RFC 3339, or empty.
	Networks   []Network
	Containers []Container

	client    *http.Client
	itemLimit int64       // itemLimit is the largest size of one list item, in bytes.
	timedOut  atomic.Bool // timedOut is set once a query has timed out.
}

// Network is a network of the engine.
type Network struct {
	ID     string `json:"Id"`
	Name   string
	Driver string // Driver is the name given to docker network create -d.
	Scope  string // Scope is local, swarm or global.
	// Ingress is set for the network through which a swarm's published ports reach the tasks.
	Ingress bool `json:",omitempty"`
	Labels  struct {
		ComposeVersion string `json:"com.docker.compose.version,omitempty"`
		ComposeProject string `json:"com.docker.compose.project,omitempty"`
		ComposeNetwork string `json:"com.docker.compose.network,omitempty"` // ComposeNetwork is the key in the project's files.
		// MovedAddresses has the dynamic addresses that weft has fixed when it replaced the network, as SHORT-CONTAINER-ID=ADDRESS.
		MovedAddresses string `json:"weft.migrate.addresses,omitempty"`
	}
	Settings

	UnsafeName string `json:"-"` // UnsafeName is Docker's name for the network if Name has its short ID instead.
}

// Settings holds the settings with which a network was created.
type Settings struct {
	Created    time.Time
	ConfigOnly bool // ConfigOnly marks a network that only holds settings for other networks.
	Internal   bool
	EnableIPv4 *bool // EnableIPv4 is nil before Docker 28.0.
	EnableIPv6 bool
	Options    map[string]string
	IPAM       struct {
		Driver  string
		Options map[string]string
		Config  []Subnet
	}
}

// Subnet is a subnet of a network. If the user specified a subnet, Docker omits those of the same IP family that the
// IPAM driver chose.
type Subnet struct {
	Subnet, IPRange, Gateway string
	AuxiliaryAddresses       map[string]string
}

// Path returns the socket's path in the setting DOCKER_HOST, or the default one.
func Path(dockerHost string) (string, error) {
	if dockerHost == "" {
		return Socket, nil
	}
	path, ok := strings.CutPrefix(dockerHost, "unix://")
	if !ok {
		return "", fmt.Errorf("DOCKER_HOST=%s: the engine of another host; weft asks this host's, at unix://", dockerHost)
	}
	return path, nil
}

// ErrNotPermitted means that the user may not use the engine's socket.
var ErrNotPermitted = errors.New("query the engine: not permitted; run this as root")

// ErrNotFound means that the engine has no such object, which may have been removed a moment ago.
var ErrNotFound = errors.New("404 Not Found")

// open returns a client of the engine at socket.
func open(socket string) *Engine {
	transport := newTransport(socket)
	transport.ResponseHeaderTimeout = headerTimeout
	return &Engine{itemLimit: maxItemSize, client: &http.Client{Timeout: responseTimeout, Transport: transport}}
}

// newTransport returns a transport to the engine at socket.
func newTransport(socket string) *versionedTransport {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{Timeout: headerTimeout}).DialContext(ctx, "unix", socket)
	}
	return &versionedTransport{Transport: &http.Transport{DialContext: dial}, newest: newestAPI}
}

// Query reads the networks and containers of the engine.
func (c Client) Query(ctx context.Context) (*Engine, error) {
	e, err := c.QueryNetworks(ctx)
	if err != nil {
		return nil, err
	}
	if err := e.ReadContainers(ctx, nil); err != nil {
		return nil, err
	}
	return e, nil
}

// QueryNetworks is like Query, but leaves out the containers, which take most of the time.
func (c Client) QueryNetworks(ctx context.Context) (*Engine, error) {
	e, err := c.QueryVersion(ctx)
	if err != nil {
		return nil, err
	}
	defer e.client.CloseIdleConnections()
	if e.Networks, err = getList[Network](ctx, e, "/networks"); err != nil {
		return nil, err
	}
	for i := range e.Networks {
		e.Networks[i].useShellSafeName()
	}
	return e, nil
}

// QueryVersion is like Query, but leaves out both networks and containers.
func (c Client) QueryVersion(ctx context.Context) (*Engine, error) {
	e := openForCommand(c.Socket, maxItemSize)
	defer e.client.CloseIdleConnections()
	var v struct{ Version, BuildTime string }
	err := e.get(ctx, "/version", &v)
	if err != nil {
		return nil, err
	}
	e.Version = v.Version
	e.BuildTime = v.BuildTime
	return e, nil
}

// ReadContainers adds the containers that pass a filter to a snapshot of [Client.QueryNetworks].
func (e *Engine) ReadContainers(ctx context.Context, filter Filter) error {
	defer e.client.CloseIdleConnections()
	list, err := getList[struct {
		containerSummary
		Labels map[string]string
	}](ctx, e, Containers.list+filter.query(true))
	if err != nil {
		return err
	}
	for _, item := range list {
		c := Container{
			ID:         item.ID,
			Name:       ownName(item.Names),
			State:      ContainerState{Status: item.State},
			Config:     ContainerConfig{Image: item.Image},
			HostConfig: HostConfig{NetworkMode: item.HostConfig.NetworkMode},
			Endpoints:  item.NetworkSettings.endpoints(),
			Service:    item.Labels[composeServiceLabel],
			Project:    ComposeProjectOf(item.Labels),
		}
		e.useShellSafeNames(c.Endpoints)
		e.Containers = append(e.Containers, c)
	}
	return nil
}

// MarshalJSON returns the snapshot for a support bundle, which must not have a container's environment or labels.
func (e *Engine) MarshalJSON() ([]byte, error) {
	var containers []map[string]any
	for _, c := range e.Containers {
		containers = append(containers, map[string]any{"ID": c.ID, "Name": c.Name, "Service": c.Service, "State": c.State.Status, "Endpoints": c.Endpoints})
	}
	return json.Marshal(map[string]any{"Version": e.Version, "Networks": e.Networks, "Containers": containers})
}

// Inspect returns all details of a container, or [ErrNotFound]. Its networks are named as in the snapshot.
func (e *Engine) Inspect(ctx context.Context, container string) (c Container, err error) {
	err = e.get(ctx, "/containers/"+url.PathEscape(container)+"/json", &c)
	e.useShellSafeNames(c.Endpoints)
	return c, err
}

// Process returns the ID of a container's first process, or 0 if it does not run.
func (e *Engine) Process(ctx context.Context, container string) (int, error) {
	c, err := e.Inspect(ctx, container)
	return c.State.Pid, err
}

func (e *Engine) get(ctx context.Context, path string, into any) error {
	return e.read(ctx, path, func(d *json.Decoder, _ *io.LimitedReader) error { return d.Decode(into) })
}

// getList fetches a list. It decodes and limits one item at a time, because labels may be large.
func getList[T any](ctx context.Context, e *Engine, path string) (list []T, err error) {
	err = e.read(ctx, path, func(d *json.Decoder, body *io.LimitedReader) error {
		if _, err := d.Token(); err != nil { // The first token is the list's opening bracket.
			return err //nolint:wrapcheck // Engine.read wraps the error.
		}
		for d.More() {
			var item T
			if err := d.Decode(&item); err != nil {
				return err //nolint:wrapcheck // Engine.read wraps the error.
			}
			list = append(list, item)
			body.N = e.itemLimit
		}
		return nil
	})
	return list, err
}

// read sends a GET request and passes the response to decode. body limits its size.
func (e *Engine) read(ctx context.Context, path string, decode func(d *json.Decoder, body *io.LimitedReader) error) error {
	defer progress.WaitFor(ctx, "Docker").End()
	if e.timedOut.Load() { // A command with a query for each container must not wait as long for each.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, headerTimeout)
		defer cancel()
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://docker"+path, nil)
	if err != nil {
		return fmt.Errorf("query the engine for %s: %w", path, err)
	}
	resp, err := e.client.Do(req)
	switch {
	case errors.Is(err, syscall.EACCES):
		return ErrNotPermitted
	case err != nil:
		return e.queryError(errors.Unwrap(err)) // Unwrap drops the URL, whose host is a placeholder.
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode == http.StatusNotFound {
		return fmt.Errorf("query the engine for %s: %w", path, ErrNotFound)
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("query the engine for %s: %w", path, responseError(resp))
	}
	body := &io.LimitedReader{R: resp.Body, N: e.itemLimit}
	err = decode(json.NewDecoder(body), body)
	if err != nil && body.N <= 0 {
		return fmt.Errorf("query the engine for %s: one item has more than %d MB; look for large labels", path, e.itemLimit>>20)
	}
	if err != nil {
		return fmt.Errorf("query the engine for %s: %w", path, explainTimeout(err))
	}
	return nil
}

// Firewall returns the engine's firewall backend, such as iptables or nftables, or "" if this version does not
// report it.
func (e *Engine) Firewall(ctx context.Context) (string, error) {
	var v struct{ FirewallBackend struct{ Driver string } }
	err := e.get(ctx, "/info", &v)
	return v.FirewallBackend.Driver, err
}
