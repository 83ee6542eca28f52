package metrics

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"

	"github.com/weftnet/weft/internal/overview"
)

// Config holds the sources of the metrics.
type Config struct {
	Watch *overview.Watch
	// Restarts returns how often each background task was started again.
	Restarts func() map[string]int
}

// Metrics answers the requests of Prometheus.
type Metrics struct {
	Config
	registry *prometheus.Registry // calls, the process and Go
	calls    *prometheus.HistogramVec

	knownMu sync.Mutex // guards known
	known   map[string]bool

	mu   sync.Mutex     // guards last and text
	last *overview.Look // the snapshot of the last scrape
	text []byte         // rendering of last; nil until its second scrape
}

// New returns metrics without calls.
func New(c Config) *Metrics {
	m := &Metrics{Config: c, registry: prometheus.NewRegistry(), known: map[string]bool{}}
	m.calls = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "weft_call_duration_seconds", Help: "Duration of the engine's calls.",
		Buckets: []float64{.001, .005, .025, .1, .25, 1, 2.5, 10},
	}, []string{"call", "result"})
	m.registry.MustRegister(m.calls, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return m
}

// Call counts a call of the engine.
func (m *Metrics) Call(name string, took time.Duration, err error) {
	result := "ok"
	if err != nil {
		result = "failed"
	}
	m.calls.WithLabelValues(m.callLabel(name), result).Observe(took.Seconds())
}

// ServeHTTP implements [http.Handler].
func (m *Metrics) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	l, err := m.Watch.Look(r.Context())
	if err == nil {
		err = l.Uncounted
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", string(expfmt.NewFormat(expfmt.TypeTextPlain)))
	text, err := m.cachedText(l)
	if err == nil && text == nil {
		err = m.write(w, l)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_, _ = w.Write(text) // the client scrapes again
}

// cachedText returns nil for the first scrape of a snapshot, and a cached text for later ones. The first scrape
// streams its text instead, because buffering would double the garbage.
func (m *Metrics) cachedText(l *overview.Look) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.last != l {
		m.last, m.text = l, nil
		return nil, nil
	}
	if m.text == nil {
		var b bytes.Buffer
		if err := m.write(&b, l); err != nil {
			return nil, err
		}
		m.text = b.Bytes()
	}
	return m.text, nil
}

// write writes all metrics. After an error, it has written nothing.
func (m *Metrics) write(w io.Writer, l *overview.Look) error {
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
	t := newText(w)
	write(t, l)
	t.restarts(m.Restarts())
	if t.end() == nil { // otherwise the client has gone away
		_, _ = own.WriteTo(w)
	}
	return nil
}
