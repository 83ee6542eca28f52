package metrics

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/listing"
)

// Config holds the sources of the metrics.
type Config struct {
	Watch *hoststatus.Watch
	// Restarts returns how often each background task was started again.
	Restarts func() map[string]int
	// RefusedConnections returns how many attempts the policy has refused, by network ID.
	RefusedConnections func() map[string]uint64
	// Docker returns the names of the engine's networks. It is nil without the engine's socket.
	Docker func(context.Context) listing.Inventory
}

// Metrics serves Prometheus scrapes.
type Metrics struct {
	Config
	registry *prometheus.Registry // the registry of the call durations, and of the process and Go runtime metrics
	calls    *prometheus.HistogramVec

	knownMu sync.Mutex // knownMu guards the field known
	known   map[string]bool

	mu   sync.Mutex           // mu guards the fields last and text
	last *hoststatus.Snapshot // the snapshot of the last scrape
	text []byte               // the cached metrics text of the last snapshot; nil until that snapshot's second scrape
}

// New returns a Metrics that has recorded no calls yet.
func New(c Config) *Metrics {
	m := &Metrics{Config: c, registry: prometheus.NewRegistry(), known: map[string]bool{}}
	m.calls = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "weft_call_duration_seconds", Help: "Duration of the engine's calls.",
		Buckets: []float64{.001, .005, .025, .1, .25, 1, 2.5, 10},
	}, []string{"call", "result"})
	m.registry.MustRegister(m.calls, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Call records the duration and result of one call from the engine.
func (m *Metrics) Call(name string, took time.Duration, err error) {
	result := "ok"
	if err != nil {
		result = "failed"
	}
	m.calls.WithLabelValues(m.callLabel(name), result).Observe(took.Seconds())
}

// ServeHTTP implements [http.Handler].
func (m *Metrics) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	l, err := m.Watch.Snapshot(r.Context())
	if err == nil {
		err = l.Uncounted
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", string(expfmt.NewFormat(expfmt.TypeTextPlain)))
	var docker listing.Inventory
	if m.Docker != nil {
		docker = m.Docker(r.Context())
	}
	text, err := m.cachedText(l, docker)
	if err == nil && text == nil {
		err = m.write(w, l, docker)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_, _ = w.Write(text) // after a write error, the client scrapes again
}

// cachedText returns nil for the first scrape of a snapshot, and a cached text for later ones. The first scrape
// streams its text instead, because buffering would double the garbage.
func (m *Metrics) cachedText(l *hoststatus.Snapshot, docker listing.Inventory) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.last != l {
		m.last, m.text = l, nil
		return nil, nil
	}
	if m.text == nil {
		var b bytes.Buffer
		if err := m.write(&b, l, docker); err != nil {
			return nil, err
		}
		m.text = b.Bytes()
	}
	return m.text, nil
}

// write writes all metrics. After an error, it has written nothing.
func (m *Metrics) write(w io.Writer, l *hoststatus.Snapshot, docker listing.Inventory) error {
	families, err := m.registry.Gather()
	if err != nil {
		return fmt.Errorf("metrics of the process: %w", err)
	}
	var own bytes.Buffer
	for _, f := range families {
		if _, err := expfmt.MetricFamilyToText(&own, f); err != nil {
			return fmt.Errorf("metric %s: %w", f.GetName(), err)
		}
	}
	enc := newEncoder(w)
	write(enc, l)
	networkNames(enc, l.Networks, docker.Networks)
	policyRefused(enc, l.Networks, m.RefusedConnections())
	restarts(enc, m.Restarts())
	if enc.end() == nil { // an error means that the client has disconnected
		_, _ = own.WriteTo(w)
	}
	return nil
}
