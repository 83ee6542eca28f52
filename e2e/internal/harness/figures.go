//go:build e2e

package harness

import (
	"fmt"
	"strings"
	"testing"
	"text/tabwriter"
)

// figure is a measured value and its goal.
type figure struct {
	what  string
	goal  string
	got   float64
	holds bool
}

// AtMost and AtLeast add a figure to the table at the end of the run. A missed goal does not fail the benchmark.
func AtMost(b *testing.B, what string, goal, got float64) {
	b.Helper()
	addFigure(figure{what, fmt.Sprintf("≤ %g", goal), got, got <= goal})
}

func AtLeast(b *testing.B, what string, goal, got float64) {
	b.Helper()
	addFigure(figure{what, fmt.Sprintf("≥ %g", goal), got, got >= goal})
}

func addFigure(f figure) {
	Suite.mu.Lock()
	defer Suite.mu.Unlock()
	Suite.figures = append(Suite.figures, f)
}

// figures returns the table of benchmark results and goals, or "" if nothing was measured.
func figures() string {
	if len(Suite.figures) == 0 {
		return ""
	}
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 1, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "\nFIGURE\tGOAL\tMEASURED\t")
	for _, f := range Suite.figures {
		missed := ""
		if !f.holds {
			missed = "missed"
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%.3g\t%s\n", f.what, f.goal, f.got, missed)
	}
	_ = w.Flush() // Writing to memory cannot fail.
	return b.String()
}
