//go:build e2e

package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// BenchmarkCommands prints the processor time of every command on a small and on a large host.
func BenchmarkCommands(b *testing.B) {
	costs := map[hostSize]commandCosts{}
	for _, size := range []hostSize{smallHost, largeHost} {
		b.Run(size.name, func(b *testing.B) { costs[size] = measureScripts(b, size, commandScripts) })
	}
	harness.Note("%s", commandTable(costs[smallHost], costs[largeHost]))
}

// commandsWithLimits measures only the ratios of BenchmarkCommands that make bench checks.
func commandsWithLimits(b *testing.B) { //nolint:thelper // It is the body of a benchmark.
	measureScripts(b, largeHost, []commandScript{psScript, doctorScript, updateScript})
}

// commandCosts has the median cost of lines.
type commandCosts map[string]harness.ProcessorTime

// ratio returns the cost of a line in proportion to that of another.
func (c commandCosts) ratio(line, other string) float64 {
	return c[line].Total().Seconds() / c[other].Total().Seconds()
}

// measureScripts runs scripts on a new host. For the large host, it reports the figures that have limits.
func measureScripts(b *testing.B, size hostSize, scripts []commandScript) commandCosts {
	b.Helper()
	h := newCommandHost(b, size)
	withoutRules := h.measure(b, doctorScript)
	h.addNATRules(b)
	costs := commandCosts{}
	for b.Loop() {
		for _, script := range scripts {
			maps.Copy(costs, h.measure(b, script))
		}
	}
	if size == largeHost {
		harness.Figure("processor time: weft ps, against docker ps", costs.ratio(weftPS, dockerPS))
		harness.Figure("processor time: network update, against docker restart", costs.ratio(weftUpdate, dockerRestart))
		harness.Figure("processor time: doctor with 1,000 NAT rules, against none",
			costs[weftDoctor].Total().Seconds()/withoutRules[weftDoctor].Total().Seconds())
	}
	return costs
}

// measure runs a script, and returns the costs of weft's commands and of Docker's.
func (h commandHost) measure(b *testing.B, script commandScript) commandCosts {
	b.Helper()
	samples := map[string][]harness.ProcessorTime{}
	for range script.rounds {
		for _, step := range script.steps {
			if step.prepare != "" {
				h.run(b, step.prepare)
			}
			for _, line := range []string{step.weft, step.docker} {
				if line != "" {
					samples[line] = append(samples[line], h.run(b, line))
				}
			}
		}
	}
	costs := commandCosts{}
	for line, list := range samples {
		slices.SortFunc(list, func(x, y harness.ProcessorTime) int { return cmp.Compare(x.Total(), y.Total()) })
		costs[line] = list[len(list)/2]
	}
	return costs
}

// run runs a line, which must succeed, and returns its cost.
func (h commandHost) run(b *testing.B, line string) harness.ProcessorTime {
	b.Helper()
	cost, out, err := h.MeasureCommand(b, h.command(b, line))
	if err != nil {
		b.Errorf("%v\n%s", err, out)
	}
	return cost
}

// commandTable returns a row for each of weft's commands, the most expensive on the large host first. That host has ten
// times the small one's containers and networks, so a growth above ten is faster than the input's.
func commandTable(small, large commandCosts) string {
	steps := timedSteps()
	slices.SortStableFunc(steps, func(x, y commandStep) int {
		return cmp.Or(cmp.Compare(large[y.weft].Total(), large[x.weft].Total()), cmp.Compare(small[y.weft].Total(), small[x.weft].Total()))
	})
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 1, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "PROCESSOR TIME, MS\tSMALL\tLARGE\tGROWTH\tCOMMAND+PLUGIN+ENGINE\tAGAINST DOCKER, ON THE LARGE HOST")
	for _, step := range steps {
		cost := large[step.weft]
		growth := "-" // -bench can select one of the hosts.
		if len(small) > 0 && len(large) > 0 {
			growth = fmt.Sprintf("%.1f", cost.Total().Seconds()/small[step.weft].Total().Seconds())
		}
		shares := milliseconds(cost.Command) + "+" + milliseconds(cost.Plugin) + "+" + milliseconds(cost.Engine)
		var comparison string
		if step.docker != "" && len(large) > 0 {
			comparison = fmt.Sprintf("%.1f times %s", large.ratio(step.weft, step.docker), step.docker)
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n",
			step.weft, milliseconds(small[step.weft].Total()), milliseconds(cost.Total()), growth, shares, comparison)
	}
	_ = w.Flush() // Writing to memory cannot fail.
	return text.String()
}

func milliseconds(d time.Duration) string { return fmt.Sprint(d.Milliseconds()) }
