package metrics

import (
	"bufio"
	"io"
	"strconv"
	"strings"
)

// text writes metrics in the Prometheus text format. The client library would allocate 300 bytes per series, and
// 1,000 endpoints have 6,000 series.
type text struct {
	w       *bufio.Writer
	name    string // of the metric being written
	series  int    // written so far for that metric
	leftOut int    // series above the limit, of all metrics
}

func newText(w io.Writer) *text { return &text{w: bufio.NewWriterSize(w, 16<<10)} }

// metric starts a metric. kind is counter or gauge.
func (t *text) metric(name, kind, help string) {
	t.name, t.series = name, 0
	for _, s := range []string{"# HELP ", name, " ", help, "\n# TYPE ", name, " ", kind, "\n"} {
		_, _ = t.w.WriteString(s) // flush returns the error
	}
}

// add writes a series of the current metric. labels are names and values in turn.
func (t *text) add(value float64, labels ...string) {
	if !t.admitSeries() {
		return
	}
	_, _ = t.w.WriteString(t.name)
	for i := 0; i < len(labels); i += 2 {
		before := ","
		if i == 0 {
			before = "{"
		}
		_, _ = t.w.WriteString(before)
		_, _ = t.w.WriteString(labels[i])
		_, _ = t.w.WriteString(`="`)
		_, _ = t.w.WriteString(escape(labels[i+1]))
		_ = t.w.WriteByte('"')
	}
	if len(labels) > 0 {
		_ = t.w.WriteByte('}')
	}
	_ = t.w.WriteByte(' ')
	_, _ = t.w.Write(strconv.AppendFloat(t.w.AvailableBuffer(), value, 'f', -1, 64))
	_ = t.w.WriteByte('\n')
}

// single writes a metric with one series.
func (t *text) single(name, kind, help string, value float64) {
	t.metric(name, kind, help)
	t.add(value)
}

var escaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func escape(s string) string { return escaper.Replace(strings.ToValidUTF8(s, "?")) }
