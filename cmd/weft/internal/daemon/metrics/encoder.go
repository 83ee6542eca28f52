package metrics

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"sync"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// encoder collects the series of one metric at a time, and passes each metric to Prometheus' text encoder.
type encoder struct {
	w       *bufio.Writer
	family  *dto.MetricFamily // the current metric; nil before the first one
	series  []*series         // the series of the current metric
	leftOut int               // the number of series omitted because of the limit, over all metrics
	err     error             // the first error from writing a metric
}

// maxLabels is the number of labels that a series can hold.
const maxLabels = 4

// series is a dto.Metric together with everything that it points to, so that it can be reused as a whole.
type series struct {
	metric  dto.Metric
	counter dto.Counter
	gauge   dto.Gauge
	value   float64
	labels  [maxLabels]*dto.LabelPair
	pairs   [maxLabels]dto.LabelPair
	texts   [2 * maxLabels]string // alternating label names and values
}

// seriesPool saves most of a scrape's garbage: a series takes about 600 bytes, and 1,000 endpoints have 6,000 series.
var seriesPool = sync.Pool{New: func() any { return new(series) }}

func newEncoder(w io.Writer) *encoder { return &encoder{w: bufio.NewWriterSize(w, 16<<10)} }

// metric writes the previous metric and starts a new one. kind is counter or gauge.
func (e *encoder) metric(name string, kind dto.MetricType, help string) {
	e.writeFamily()
	e.family = &dto.MetricFamily{Name: &name, Type: &kind, Help: &help}
}

// add adds a series to the current metric. labels are names and values in turn, for at most maxLabels labels.
func (e *encoder) add(value float64, labels ...string) {
	if !e.admitSeries() {
		return
	}
	s := seriesPool.Get().(*series)
	s.value = value
	s.counter.Value, s.gauge.Value = &s.value, &s.value
	s.metric.Counter, s.metric.Gauge = &s.counter, &s.gauge // expfmt reads only the field that matches the metric's type
	s.metric.Label = s.labels[:len(labels)/2]
	for i := range s.metric.Label {
		name, text := &s.texts[2*i], &s.texts[2*i+1]
		*name, *text = labels[2*i], strings.ToValidUTF8(labels[2*i+1], "?") // Prometheus rejects invalid UTF-8
		s.pairs[i].Name, s.pairs[i].Value = name, text
		s.labels[i] = &s.pairs[i]
	}
	e.series = append(e.series, s)
}

// single adds a metric with one series.
func (e *encoder) single(name string, kind dto.MetricType, help string, value float64) {
	e.metric(name, kind, help)
	e.add(value)
}

// writeFamily writes the current metric, and returns its series to the pool.
func (e *encoder) writeFamily() {
	f := e.family
	switch {
	case f == nil || e.err != nil:
	case len(e.series) == 0: // expfmt rejects a metric without series, but weft serves every metric's name and type
		_, e.err = fmt.Fprintf(e.w, "# HELP %s %s\n# TYPE %[1]s %[3]s\n", f.GetName(), f.GetHelp(), strings.ToLower(f.GetType().String()))
	default:
		f.Metric = make([]*dto.Metric, len(e.series))
		for i, s := range e.series {
			f.Metric[i] = &s.metric
		}
		_, e.err = expfmt.MetricFamilyToText(e.w, f)
	}
	for _, s := range e.series {
		seriesPool.Put(s)
	}
	e.family, e.series = nil, e.series[:0]
}
