package page

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"embed"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/listing"
)

// Config holds the page's data sources and access token.
type Config struct {
	Watch *hoststatus.Watch
	// Reports returns what other hosts advertise.
	Reports func() []cluster.Report
	Name    string // this host's name
	// Docker returns the engine's networks and containers. It is nil without the engine's socket.
	Docker func(context.Context) listing.Inventory
	// Connections returns the recorded connections of all networks. The page modifies the result.
	Connections func(context.Context) ([]connections.Network, error)
	// Token is the bearer token that a browser must send. If it is empty, no token is right.
	Token string
	// OpenTopology serves the topology and the traffic without the token. The connections always need it.
	OpenTopology bool
}

// counters are the traffic totals of one endpoint, from the container's point of view.
type counters struct {
	ReceivedBytes   uint64 `json:"receivedBytes"`
	ReceivedPackets uint64 `json:"receivedPackets"`
	SentBytes       uint64 `json:"sentBytes"`
	SentPackets     uint64 `json:"sentPackets"`
	Dropped         uint64 `json:"dropped"` // the number of dropped packets, in both directions
}

const maxWaiting = 32 // the limit on concurrent requests for /data and /connections

// contentSecurityPolicy lets the page load its own files and nothing else; no text can become markup or code.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

//go:embed files
var files embed.FS

var types = map[string]string{
	".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".mjs": "text/javascript",
	".svg": "image/svg+xml", ".txt": "text/plain",
}

type page struct {
	Config
	waiting chan struct{}

	mu   sync.Mutex // mu guards the field last
	last encoded

	lastConnections connectionsCache
}

// encoded is the JSON response for a snapshot. The topology is separate, because it may be large and few requests
// need it.
type encoded struct {
	snapshot *hoststatus.Snapshot
	revision string
	picture  []byte
	rest     []byte
}

// New returns a handler that serves the page at "/". It leaves checks of the client and the method to [web.Server].
func New(c Config) http.Handler {
	p := &page{Config: c, waiting: make(chan struct{}, maxWaiting)}
	mux := http.NewServeMux()
	list, err := files.ReadDir("files")
	if err != nil {
		panic(err) // the files are embedded in the program, so an error is a bug
	}
	for _, f := range list {
		mux.Handle("/"+f.Name(), file(f.Name()))
	}
	mux.Handle("/{$}", file("index.html"))
	data := p.limited(p.data)
	if !c.OpenTopology {
		data = p.withToken(data)
	}
	mux.Handle("/data", data)
	mux.Handle("/connections", p.withToken(p.limited(p.connections)))
	return withSecurityHeaders(mux)
}

// file serves one embedded file. Browsers revalidate it on every request.
func file(name string) http.Handler {
	b, err := files.ReadFile("files/" + name)
	if err != nil {
		panic(err) // the files are embedded in the program, so an error is a bug
	}
	tag := `"` + hash(b) + `"`
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", types[path.Ext(name)]+"; charset=utf-8")
		w.Header().Set("Cache-Control", "no-cache")
		w.Header().Set("ETag", tag)
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(b))
	})
}

func hash(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:12])
}

// withSecurityHeaders adds the security headers to every response.
func withSecurityHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, v := range map[string]string{
			"Content-Security-Policy": contentSecurityPolicy, "X-Content-Type-Options": "nosniff", "X-Frame-Options": "DENY",
			"Referrer-Policy": "no-referrer", "Cross-Origin-Resource-Policy": "same-origin", "Cross-Origin-Opener-Policy": "same-origin",
		} {
			w.Header().Set(name, v)
		}
		next.ServeHTTP(w, r)
	})
}

// withToken refuses requests that lack the token.
func (p *page) withToken(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		got, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
		if p.Token == "" || subtle.ConstantTimeCompare([]byte(got), []byte(p.Token)) != 1 {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "token: missing or wrong; enter the one in the file page-token of weft's state directory", http.StatusUnauthorized)
			return
		}
		next(w, r)
	}
}

// limited bounds the number of requests that wait for data, and keeps the responses out of the browser's cache.
func (p *page) limited(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		select {
		case p.waiting <- struct{}{}:
			defer func() { <-p.waiting }()
			next(w, r)
		default:
			w.Header().Set("Retry-After", "2")
			http.Error(w, fmt.Sprintf("page: %d requests are waiting; try again", maxWaiting), http.StatusServiceUnavailable)
		}
	}
}

// data serves the traffic counters. It also serves the topology, unless the browser already has the current revision.
func (p *page) data(w http.ResponseWriter, r *http.Request) {
	l, err := p.Watch.Snapshot(r.Context())
	var e encoded
	if err == nil {
		e, err = p.encode(r.Context(), l)
	}
	if err != nil {
		http.Error(w, fmt.Sprintf("status: %s; see `weft logs`", text(err.Error())), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	parts := [][]byte{e.rest}
	if r.URL.Query().Get("have") != e.revision {
		parts = [][]byte{[]byte(`{"picture":`), e.picture, []byte(","), e.rest[1:]}
	}
	for _, b := range parts {
		_, _ = w.Write(b) // after a write error, the browser polls again
	}
}

// response is the JSON body of /data.
type response struct {
	At       time.Time           `json:"at"`
	Revision string              `json:"revision"`
	Picture  json.RawMessage     `json:"picture,omitempty"`
	Traffic  map[string]counters `json:"traffic"` // the traffic counters; a missing entry means that they are unknown
	Tunnels  map[string]tunnel   `json:"tunnels"` // the tunnels by the peer's ID in the topology
	Error    string              `json:"error,omitempty"`
}

type tunnel struct {
	Sent     uint64 `json:"sent"`
	Answered uint64 `json:"answered"`
}

// encode returns the reply for a snapshot, and caches it.
func (p *page) encode(ctx context.Context, l *hoststatus.Snapshot) (encoded, error) {
	docker := p.inventory(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last.snapshot == l {
		return p.last, nil
	}
	topology := draw(p.Name, l.Host, p.Reports(), docker)
	topology.NoSocket = p.Docker == nil
	picture, err := json.Marshal(topology)
	if err != nil {
		return encoded{}, fmt.Errorf("picture: %w", err)
	}
	e := encoded{snapshot: l, revision: hash(picture), picture: picture}
	if e.rest, err = json.Marshal(trafficResponse(l, e.revision)); err != nil {
		return encoded{}, fmt.Errorf("traffic: %w", err)
	}
	p.last = e
	return e, nil
}

// inventory returns the engine's networks and containers, or none without its socket.
func (p *page) inventory(ctx context.Context) listing.Inventory {
	if p.Docker == nil {
		return listing.Inventory{}
	}
	return p.Docker(ctx)
}

// trafficResponse returns the response without its topology.
func trafficResponse(l *hoststatus.Snapshot, revision string) response {
	a := response{At: l.At.UTC(), Revision: revision, Traffic: map[string]counters{}, Tunnels: map[string]tunnel{}}
	for _, peer := range l.Cluster.Peers {
		if t := peer.Tunnel; t != nil {
			a.Tunnels["host "+peer.ID] = tunnel{t.Sent, t.Answered}
		}
	}
	for _, e := range l.Endpoints {
		if t := l.Traffic[e.Link]; t != nil { // what the host sends, the container receives
			a.Traffic[e.ID] = counters{t.Out.Bytes, t.Out.Packets, t.In.Bytes, t.In.Packets, t.In.Drops + t.Out.Drops}
		}
	}
	if l.Uncounted != nil {
		a.Error = text("traffic: " + l.Uncounted.Error()) // the topology is worth showing without counters
	}
	return a
}
