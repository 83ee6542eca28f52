package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/supervise"
)

// These are the URL paths of the admin socket. PathStatus takes GET, and all others take POST.
const (
	PathStatus  = "/v1/status"
	PathSecret  = "/v1/secret"
	PathAddress = "/v1/address"
	PathNetwork = "/v1/network"
	PathExpose  = "/v1/expose"
	PathPolicy  = "/v1/policy"
	PathNewID   = "/v1/cluster/new-id"
	PathToken   = "/v1/cluster/token"
	PathForget  = "/v1/cluster/forget"
	PathLeave   = "/v1/cluster/leave"
	PathHistory = "/v1/history"
	PathTrial   = "/v1/trial"
	PathRestore = "/v1/network/restore"
	// PathRejoin returns a forgotten host to its cluster, and clears its own list of forgotten hosts.
	PathRejoin = "/v1/cluster/rejoin"
	// PathSecretPrune removes all keys of the cluster but the one in use.
	PathSecretPrune = "/v1/secret/prune"
	// PathIdentity returns the host's identity to DHCP servers.
	PathIdentity      = "/v1/identity"
	PathIdentityAdopt = "/v1/identity/adopt"
	PathIdentityKeep  = "/v1/identity/keep"
	// PathSurvey returns what the other hosts advertise for a VNI.
	PathSurvey = "/v1/cluster/survey"
	// PathProbeTunnel sends one probe through the tunnel to another host.
	PathProbeTunnel = "/v1/cluster/probe-tunnel"
	// PathConnections returns the recorded connections, and starts or ends a recording.
	PathConnections = "/v1/connections"
	// PathProbe tells the recording that a command begins or ends a probe.
	PathProbe = "/v1/connections/probe"
	// PathStoredPolicies lists and changes the stored policies.
	PathStoredPolicies = "/v1/policy/stored"
	// PathDrain withdraws the routes to containers, or announces them again.
	PathDrain = "/v1/drain"
	// PathAntispoof turns a network's source address check on or off.
	PathAntispoof = "/v1/network/antispoof"
	// PathExport and PathImport hand the state of a network to its successor.
	PathExport = "/v1/network/export"
	PathImport = "/v1/network/import"
	// PathCheckSuccessor asks whether a network could be created in place of another. It changes nothing.
	PathCheckSuccessor = "/v1/network/check-successor"
	// PathExpectSuccessor announces such a network just before its creation, so that it does not count as new.
	PathExpectSuccessor = "/v1/network/expect-successor"
	// PathFollowRouter decides whether a network takes a new router of its LAN, and PathCheckRouter looks for one.
	PathFollowRouter = "/v1/network/follow-router"
	PathCheckRouter  = "/v1/network/check-router"
	PathLogs         = "/v1/logs"
	// PathSettings returns the plugin's settings, without secrets.
	PathSettings = "/v1/settings"
	// PathPublish and PathUnpublish add and remove ports of a container.
	PathPublish   = "/v1/publish"
	PathUnpublish = "/v1/unpublish"
)

// ErrOlderPlugin means that the plugin does not know a request yet.
var ErrOlderPlugin = errors.New("the plugin is older than this command")

// Call handles a request, and returns a value or a one-line error. body is empty for PathStatus.
type Call func(ctx context.Context, body []byte) (any, error)

const (
	timeout = 10 * time.Second // timeout limits one request.
	grace   = 2 * time.Second  // grace is how long a shutdown waits for requests in flight.
	maxBody = 64 << 20         // maxBody limits the size of a response; an endpoint takes less than 1 KiB.
	// maxRequest limits the size of a request.
	maxRequest = 1 << 20
)

// A slow processor needs more than one request's time to start the plugin, or to derive a key from a password.
const (
	slowTimeout = 2 * time.Minute
	retryPause  = 200 * time.Millisecond
)

// ErrStarting is the error of a Call that has done nothing, because the plugin is not ready for it. [Post] repeats
// such a request.
var ErrStarting = errors.New("the plugin is still starting")

// ErrSlow means that the plugin has not responded in time.
var ErrSlow = errors.New("the plugin is slow or hangs")

// startingError is ErrStarting as a client receives it.
type startingError string

func (e startingError) Error() string { return string(e) }

// timeoutOf returns the time limit of a path's Call.
func timeoutOf(path string) time.Duration {
	if path == PathSecret {
		return slowTimeout
	}
	return timeout
}

// failure is the body of every error response.
type failure struct {
	Error string
}

// Serve handles requests on l until ctx ends, then closes l and returns nil. calls has a handler for each path.
func Serve(ctx context.Context, l net.Listener, calls map[string]Call, log logrus.FieldLogger) error {
	mux := http.NewServeMux()
	for path, call := range calls {
		method := http.MethodPost
		if path == PathStatus {
			method = http.MethodGet
		}
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			if r.Method != method {
				writeJSON(w, log, http.StatusMethodNotAllowed, failure{fmt.Sprintf("%s takes %s only", path, method)})
				return
			}
			ctx, cancel := context.WithTimeout(r.Context(), timeoutOf(path))
			defer cancel()
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(timeoutOf(path) + timeout)) // Unix sockets support deadlines.
			body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequest))
			if err != nil {
				writeJSON(w, log, http.StatusBadRequest, failure{err.Error()})
				return
			}
			v, err := call(ctx, body)
			if errors.Is(err, ErrStarting) {
				writeJSON(w, log, http.StatusServiceUnavailable, failure{err.Error()})
				return
			}
			if err != nil {
				writeJSON(w, log, http.StatusInternalServerError, failure{err.Error()})
				return
			}
			writeJSON(w, log, http.StatusOK, v)
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, log, http.StatusNotFound, failure{"there is nothing at " + r.URL.Path})
	})
	base, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	srv := &http.Server{
		Handler:           mux,
		BaseContext:       func(net.Listener) context.Context { return base },
		ReadHeaderTimeout: timeout, ReadTimeout: timeout, WriteTimeout: 2 * timeout,
	}
	failed := make(chan error, 1)
	go func() { failed <- srv.Serve(l) }()
	select {
	case err := <-failed:
		return fmt.Errorf("serve %s: %w", l.Addr(), err)
	case <-ctx.Done():
	}
	stop, cancelStop := context.WithTimeout(base, grace)
	defer cancelStop()
	if err := srv.Shutdown(stop); err != nil {
		_ = srv.Close() // an interrupted client can retry
	}
	if err := <-failed; !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve %s: %w", l.Addr(), err)
	}
	return nil
}

// writeJSON encodes the value before it sends anything, so that a value that cannot be encoded leads to an error and
// not to a truncated response.
func writeJSON(w http.ResponseWriter, log logrus.FieldLogger, code int, v any) {
	b, err := json.Marshal(v)
	if err != nil {
		log.WithError(err).Error("encode status")
		code, b = http.StatusInternalServerError, []byte(`{"Error":"the status cannot be encoded, see the log"}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	if _, err := w.Write(append(b, '\n')); err != nil {
		log.WithError(err).Debug("send status")
	}
}

// Get requests path from the plugin that listens on socket, and decodes the response.
func Get(ctx context.Context, socket, path string, into any) error {
	return roundTrip(ctx, socket, http.MethodGet, path, nil, into)
}

// Post sends v to path and decodes the response. It waits for a plugin that is starting.
func Post(ctx context.Context, socket, path string, v, into any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("query %s: encode: %w", socket, err)
	}
	deadline := time.Now().Add(slowTimeout)
	for {
		err := roundTrip(ctx, socket, http.MethodPost, path, bytes.NewReader(body), into)
		if !errors.As(err, new(startingError)) || time.Now().After(deadline) {
			return err
		}
		if !supervise.Sleep(ctx, retryPause) {
			return err
		}
	}
}

func roundTrip(ctx context.Context, socket, method, path string, send io.Reader, into any) error {
	defer progress.WaitFor(ctx, "the plugin").End()
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx, socket) },
	}
	ctx, cancel := context.WithTimeout(ctx, timeoutOf(path)+timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://weft"+path, send)
	if err != nil {
		return fmt.Errorf("query %s: %w", socket, err)
	}
	resp, err := transport.RoundTrip(req)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("query %s: %w (%w); try again", socket, ErrSlow, err)
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("query %s: the plugin is not running; if it has just ended, the engine restarts it: try again", socket)
	}
	if err != nil {
		return fmt.Errorf("query %s: %w", socket, err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if err != nil {
		return fmt.Errorf("query %s: read response: %w", socket, err)
	}
	if resp.StatusCode != http.StatusOK {
		var f failure
		if json.Unmarshal(body, &f) != nil || f.Error == "" {
			f.Error = resp.Status
		}
		if resp.StatusCode == http.StatusServiceUnavailable {
			return startingError(f.Error)
		}
		if method == http.MethodPost && resp.StatusCode == http.StatusNotFound {
			return fmt.Errorf("query %s for %s: %w; "+
				"run `weft-plugin/weft install` from the new bundle: docs/upgrade.md", socket, path, ErrOlderPlugin)
		}
		if method == http.MethodPost {
			return errors.New(f.Error) // the error is about the request, so its text does not name the socket
		}
		return fmt.Errorf("query %s for %s: %s", socket, path, f.Error)
	}
	if err := json.Unmarshal(body, into); err != nil {
		return fmt.Errorf("query %s: decode response: %w", socket, err)
	}
	return nil
}

// maxAddr is the longest path that fits into a socket address (sun_path with its final zero).
const maxAddr = 107

// dial connects to a Unix socket, even if its path is too long for a socket address, as the host's path to a managed
// plugin's state is.
func dial(ctx context.Context, socket string) (net.Conn, error) {
	addr := socket
	if len(socket) > maxAddr {
		dir, err := os.Open(filepath.Dir(socket))
		if err != nil {
			return nil, err
		}
		defer func() { _ = dir.Close() }()
		addr = fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(socket))
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", addr)
	if op := (*net.OpError)(nil); errors.As(err, &op) {
		return nil, op.Err // The OpError is unwrapped, because it may name the temporary path in /proc.
	}
	return conn, err
}
