package page

import (
	"bytes"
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

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/overview"
)

// Config has what the page needs.
type Config struct {
	Watch *overview.Watch
	// Reports returns what other hosts advertise.
	Reports func() []cluster.Report
	Name    string // of this host
	// Token is the bearer token that a browser must send. If it is empty, only the web server restricts access.
	Token string
}

// counters are totals of one endpoint, as its container counts them: Received arrived there.
type counters struct {
	ReceivedBytes   uint64 `json:"receivedBytes"`
	ReceivedPackets uint64 `json:"receivedPackets"`
	SentBytes       uint64 `json:"sentBytes"`
	SentPackets     uint64 `json:"sentPackets"`
	Dropped         uint64 `json:"dropped"` // packets, in both directions
}

const maxWaiting = 32 // requests for data at once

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

	mu   sync.Mutex // guards last
	last encoded
}

// encoded is the JSON reply for a snapshot. The picture is separate, because it may be large and few requests need
// it.
type encoded struct {
	of       *overview.Look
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
		panic(err) // the files are part of the program
	}
	for _, f := range list {
		mux.Handle("/"+f.Name(), file(f.Name()))
	}
	mux.Handle("/{$}", file("index.html"))
	mux.HandleFunc("/data", p.data)
	return withSecurityHeaders(mux)
}

// file serves one embedded file. Browsers revalidate it on every request.
func file(name string) http.Handler {
	b, err := files.ReadFile("files/" + name)
	if err != nil {
		panic(err) // as above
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

// withSecurityHeaders sets the headers of every answer.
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

// data serves the traffic counters, and the picture unless the browser already has its revision.
func (p *page) data(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	got, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if p.Token != "" && subtle.ConstantTimeCompare([]byte(got), []byte(p.Token)) != 1 {
		w.Header().Set("WWW-Authenticate", "Bearer")
		http.Error(w, "token: missing or wrong; enter the one in the file page-token of weft's state directory", http.StatusUnauthorized)
		return
	}
	select {
	case p.waiting <- struct{}{}:
		defer func() { <-p.waiting }()
	default:
		w.Header().Set("Retry-After", "2")
		http.Error(w, fmt.Sprintf("page: %d requests are waiting; try again", maxWaiting), http.StatusServiceUnavailable)
		return
	}
	l, err := p.Watch.Look(r.Context())
	var e encoded
	if err == nil {
		e, err = p.encode(l)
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
		_, _ = w.Write(b) // a browser that is gone asks again
	}
}

// answer is what a browser gets.
type answer struct {
	At       time.Time           `json:"at"`
	Revision string              `json:"revision"`
	Picture  json.RawMessage     `json:"picture,omitempty"`
	Traffic  map[string]counters `json:"traffic"` // absent counters are unknown
	Tunnels  map[string]tunnel   `json:"tunnels"` // by the ID of the host in the picture
	Error    string              `json:"error,omitempty"`
}

type tunnel struct {
	Sent     uint64 `json:"sent"`
	Answered uint64 `json:"answered"`
}

// encode returns the reply for a snapshot, and caches it.
func (p *page) encode(l *overview.Look) (encoded, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last.of == l {
		return p.last, nil
	}
	picture, err := json.Marshal(draw(p.Name, l.Host, p.Reports()))
	if err != nil {
		return encoded{}, fmt.Errorf("picture: %w", err)
	}
	e := encoded{of: l, revision: hash(picture), picture: picture}
	if e.rest, err = json.Marshal(trafficAnswer(l, e.revision)); err != nil {
		return encoded{}, fmt.Errorf("traffic: %w", err)
	}
	p.last = e
	return e, nil
}

// trafficAnswer returns the answer without its picture.
func trafficAnswer(l *overview.Look, revision string) answer {
	a := answer{At: l.At.UTC(), Revision: revision, Traffic: map[string]counters{}, Tunnels: map[string]tunnel{}}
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
		a.Error = text("traffic: " + l.Uncounted.Error()) // the picture is worth showing without
	}
	return a
}
