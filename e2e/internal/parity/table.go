//go:build e2e

package parity

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// Group is a setup of networks and containers, with the probes that check it.
type Group struct {
	Name string
	// Engine is the first engine version whose client supports the group's setup.
	Engine int
	// BuiltinSince is the first engine whose built-in driver has the option. On earlier engines, only weft is probed.
	BuiltinSince int
	// BuiltinDriver is the built-in driver with which weft is compared; "" means bridge.
	BuiltinDriver string
	Setup         func(w *World)
	Probes        []Probe
	// Steps change the set-up. They run one after another, after the probes, which run in
	// parallel.
	Steps []Probe
}

// builtin returns the driver with which weft is compared.
func (g Group) builtin() string { return cmp.Or(g.BuiltinDriver, harness.Builtin) }

// run sets the group up and returns the results by probe name.
func (g Group) run(w *World) map[string]string {
	w.Helper()
	defer w.Close()
	g.Setup(w)
	w.ReadContainers()
	w.Settle()
	got := w.answers(g.Probes)
	for _, p := range g.Steps {
		got[p.Name] = w.RetryProbe(p)
	}
	return got
}

// judge compares the results of both drivers with the table.
func (g Group) judge(t *testing.T, answers map[string]map[string]string) []row {
	t.Helper()
	if len(answers) == 0 {
		return nil // The group was skipped.
	}
	var rows []row
	for _, p := range slices.Concat(g.Probes, g.Steps) {
		r := row{probe: g.Name + ": " + p.Name, builtin: "-", ours: "-"}
		want, listed := p.BuiltinWant(harness.Suite.Version.Major)
		if a, ok := answers[g.builtin()]; ok {
			r.builtin = a[p.Name]
			if r.builtin != want {
				t.Errorf("%s: the built-in driver answers %q, the table says %q", r.probe, r.builtin, want)
			}
			if listed {
				r.why = p.Why
				if want == p.Want || p.Why == "" {
					t.Errorf("%s: the listed difference is none, or has no reason", r.probe)
				}
			}
		}
		if a, ok := answers[harness.Driver]; ok {
			r.ours = a[p.Name]
			if r.ours != p.Want {
				t.Errorf("%s: weft answers %q, want %q", r.probe, r.ours, p.Want)
			}
		}
		rows = append(rows, r)
	}
	return rows
}

// Probe is one check and its expected result.
type Probe struct {
	Name string
	Run  func(w *World) string
	Want string
	// Differs lists an intended difference: the built-in driver's results by engine version (20: up to 26, 28: from 27
	// on, 0: every version) and the reason. An entry that no longer applies fails, so the list stays correct. The key
	// 26 applies only to engine 26, and 29 from that engine on; an empty result there means no difference.
	Differs map[int]string
	Why     string
}

// BuiltinWant returns the result expected of the built-in driver, and whether it is a listed difference.
func (p Probe) BuiltinWant(major int) (string, bool) {
	exact := min(major, newestEngine)
	if a, ok := p.Differs[exact]; ok {
		return cmp.Or(a, p.Want), a != ""
	}
	era := 20
	if major >= 27 {
		era = 28
	}
	for _, e := range []int{era, 0} {
		if a, ok := p.Differs[e]; ok {
			return a, true
		}
	}
	return p.Want, false
}

// newestEngine is the major version whose results are also expected of later engines.
const newestEngine = 29

// Never is an engine version that does not exist: no built-in driver has the option.
const Never = 1 << 10

// Everyday skips the built-in drivers' half of a table, except with the nightly cases. Every run compares weft with the
// table's expected results. The nightly cases compare the built-in drivers too, and so show that both agree.
func Everyday(t *testing.T, table []Group) []Group {
	t.Helper()
	if harness.Nightly(t.Name() + ": the built-in driver's half, and with it the comparison") {
		return table
	}
	for i := range table {
		table[i].BuiltinSince = Never
	}
	return table
}

// row is one line of the printed table.
type row struct {
	probe, builtin, ours, why string
}

// Run runs a table with both drivers on one engine.
func Run(t *testing.T, e *harness.Engine, table []Group) {
	t.Helper()
	e.InstallPlugin(t)
	e.LAN.Client.Serve(t, "tcp:7000", "udp:7000")
	e.Serve(t, "tcp:7000", "udp:7000")
	var rows []row
	for _, g := range table {
		if harness.Suite.Version.Major < g.Engine {
			harness.Note("not on this engine: parity group %q needs %d", g.Name, g.Engine)
			continue
		}
		answers := map[string]map[string]string{}
		for _, d := range []string{g.builtin(), harness.Driver} {
			if d != harness.Driver && harness.Suite.Version.Major < g.BuiltinSince {
				continue
			}
			name := "weft"
			if d != harness.Driver {
				name = "builtin"
			}
			t.Run(g.Name+"/"+name, func(t *testing.T) {
				answers[d] = g.run(NewWorld(t, e, d))
				if d == harness.Driver {
					e.CheckClean(t)
				}
			})
		}
		rows = append(rows, g.judge(t, answers)...)
	}
	printRows(t, rows)
}

func printRows(t *testing.T, rows []row) {
	t.Helper()
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 1, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "PROBE\tBUILT-IN\tWEFT\tWHY DIFFERENT")
	var same, differ, alone int
	for _, r := range rows {
		mark := "="
		switch {
		case r.builtin == "-" || r.ours == "-":
			alone++
		case r.builtin == r.ours:
			same++
		default:
			differ++
			mark = r.ours
		}
		if mark == "=" && r.builtin != r.ours {
			mark = r.ours
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", r.probe, r.builtin, mark, r.why)
	}
	if err := w.Flush(); err != nil {
		t.Error(err)
	}
	t.Logf("parity on engine %s\n%s", harness.Suite.Version.Name, b.String())
	if alone == len(rows) {
		harness.Note("parity, %s: %d probes of one driver; a timeout or refusal that is not expected fails the test", t.Name(), alone)
		return
	}
	harness.Note("parity, %s: %d probes answered alike, %d differ on purpose, %d asked of one driver only", t.Name(), same, differ, alone)
}
