package hoststatus

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/report/layout"
	"github.com/weftnet/weft/internal/displayname"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/terminal"
)

// ago formats the time since t.
func (d Host) ago(t time.Time) string {
	age := max(d.Now.Sub(t), 0)
	switch {
	case age < 2*time.Minute:
		return fmt.Sprintf("%ds", int(age.Seconds()))
	case age < 2*time.Hour:
		return fmt.Sprintf("%dm", int(age.Minutes()))
	case age < 48*time.Hour:
		return fmt.Sprintf("%dh", int(age.Hours()))
	}
	return fmt.Sprintf("%dd", int(age.Hours())/24)
}

// Sections are the parts that Print can show alone.
var Sections = []string{"networks", "endpoints", "pools", "peers", "refused"}

// Form selects what Print shows.
type Form struct {
	Sections []string // the sections to show; empty means all
	Wide     bool     // whether to show all columns, with each row on one line
	Width    int      // the width of the terminal, or 0 for a pipe; a terminal without Sections gets the overview
	// Containers is Docker's list, from which the overview takes the ports that Docker publishes.
	Containers []listing.Summary
}

// Print writes the host as text. Tables fit form.Width; wrapping the other lines is left to the caller.
func (d Host) Print(w io.Writer, form Form) error {
	_, err := io.WriteString(terminal.Writer{Writer: w}, d.textWithNames(form))
	return err
}

// NamesContainers reports whether the text of a form depends on the names of containers. Warnings and the plugin's
// messages can bring them into any table, so it prints the text with made-up names too, and compares.
func (d Host) NamesContainers(form Form) bool {
	if d.Now.IsZero() {
		d.Now = time.Now()
	}
	named := d
	named.Endpoints = slices.Clone(d.Endpoints)
	for i := range named.Endpoints {
		named.Endpoints[i].Container = fmt.Sprint("container", i)
	}
	return named.textWithNames(form) != d.textWithNames(form)
}

func (d Host) textWithNames(form Form) string { return d.displayNames().Replace(d.text(form)) }

// displayNames returns the known names, for the plugin's messages in the status.
func (d Host) displayNames() *displayname.Table {
	var names displayname.Table
	for _, n := range d.Networks {
		names.AddNetwork(n.ID, n.Name)
	}
	for _, e := range d.Endpoints {
		names.AddEndpoint(e.ID, e.Container)
	}
	return &names
}

func (d Host) text(form Form) string {
	var b strings.Builder
	if d.Now.IsZero() {
		d.Now = time.Now()
	}
	all := len(form.Sections) == 0
	if all && form.Width > 0 && d.Phase == Serving {
		return d.overview(form)
	}
	if all || d.Phase != Serving {
		b.WriteString(d.headline())
	}
	b.WriteString(d.keyPending())
	if d.Error != "" {
		fmt.Fprintln(&b, d.Error)
	}
	if d.Phase != Serving {
		return b.String()
	}
	for _, section := range []struct {
		name string
		rows [][]string
	}{
		{"networks", d.networks(form.Wide)}, {"endpoints", d.endpoints(form.Wide)},
		{"pools", d.pools()}, {"names", d.names(all)}, {"leases", d.leases()},
		{"peers", d.peers(false)}, {"refused", d.refused()},
	} {
		requested := slices.Contains(form.Sections, section.name) || slices.Contains(poolSections, section.name) && slices.Contains(form.Sections, "pools")
		empty := slices.Contains([]string{"peers", "refused"}, section.name) && all && len(section.rows) == 1 || len(section.rows) == 0
		if !all && !requested || empty {
			continue
		}
		if all || slices.Contains(poolSections, section.name) {
			b.WriteString("\n")
		}
		b.WriteString(layout.Table(section.rows, form.Width, optionalColumns[section.name]...))
		if form.Width > 0 && optionalColumns[section.name] != nil && !layout.Fits(section.rows, form.Width) {
			b.WriteString("(-o wide shows more columns)\n")
		}
	}
	if all {
		b.WriteString("\n" + d.drift(form))
	}
	return b.String()
}

// poolSections are the sections that are shown with the pools.
var poolSections = []string{"names", "leases"}

// optionalColumns has the columns that a section omits on a narrow terminal.
var optionalColumns = map[string][]string{
	"networks":  {"ENDPOINTS"},
	"endpoints": {"ENDPOINT", "NETWORK"},
	"pools":     {"GATEWAY", "SIZE"},
	"names":     {"SPACE", "POOL", "MAC"},
	"leases":    {"SPACE"},
}

// headline names the plugin and its phase.
func (d Host) headline() string {
	name := d.Version
	if d.Instance != "" {
		name += ", instance " + d.Instance
	}
	return fmt.Sprintf("weft %s: %s\n", name, d.Phase)
}

// keyPending returns a line while the cluster's key is not ready.
func (d Host) keyPending() string {
	if !d.Cluster.KeyPending {
		return ""
	}
	return "deriving the cluster's key from SECRET; other hosts connect after that\n"
}

// column is one column of a table of Ts.
type column[T any] struct {
	head  string
	wide  bool // whether the column appears only in the wide format
	cells func(T) []string
}

// rows returns a table with its heading. A cell with several values takes several lines, so that the table fits into a
// terminal. A wide table keeps the values on one line, for programs like grep.
func rows[T any](items []T, wide bool, columns []column[T]) [][]string {
	columns = slices.DeleteFunc(columns, func(c column[T]) bool { return c.wide && !wide })
	out := [][]string{{}}
	for _, c := range columns {
		out[0] = append(out[0], c.head)
	}
	for _, item := range items {
		lines := [][]string{make([]string, len(columns))}
		for i, c := range columns {
			cells := c.cells(item)
			if wide || len(cells) == 0 {
				cells = []string{list(cells)}
			}
			for n, text := range cells {
				if n == len(lines) {
					lines = append(lines, make([]string, len(columns)))
				}
				lines[n][i] = terminal.OrDash(text)
			}
		}
		out = append(out, lines...)
	}
	return out
}

// withNotes adds lines below a table. If the table has no rows, it is left out.
func withNotes(rows, lines [][]string) [][]string {
	if len(rows) == 1 {
		return lines
	}
	return append(rows, lines...)
}

// drift describes the last comparison of kernel and records, and the repairs.
func (d Host) drift(form Form) string {
	var b strings.Builder
	if d.WriteError != "" {
		fmt.Fprintf(&b, "the records cannot be written: %s\n", d.WriteError)
	}
	for _, l := range d.Failing {
		fmt.Fprintf(&b, "restarting a failed background task: %s\n", l)
	}
	for _, l := range d.WrongSettings {
		fmt.Fprintf(&b, "wrong setting: %s\n", l)
	}
	if d.Unserved != "" {
		fmt.Fprintf(&b, "metrics and the web page are unavailable: %s\n", d.Unserved)
	}
	switch {
	case d.Drift.Checked.IsZero():
		b.WriteString("interfaces and firewall rules have not been checked yet\n")
	case d.Now.Sub(d.Drift.Checked) < time.Second:
		b.WriteString("interfaces and firewall rules were checked just now\n")
	default:
		fmt.Fprintf(&b, "interfaces and firewall rules were checked %s ago\n", d.ago(d.Drift.Checked))
	}
	b.WriteString(d.forwardGuard())
	if len(d.Unclaimed) > 0 {
		f := unclaimed(d.Unclaimed)
		fmt.Fprintf(&b, "%s: %s; %s\n", f.Title, f.Detail, f.Do)
		if form.Wide {
			writeIndented(&b, d.Unclaimed)
		}
	}
	if d.Drift.Error != "" {
		fmt.Fprintf(&b, "not everything could be repaired: %s\n", d.Drift.Error)
	}
	if len(d.Drift.Repaired) > 0 {
		fmt.Fprintf(&b, "repaired %s ago (`weft logs` has the details):\n", d.ago(d.Drift.RepairedAt))
		writeIndented(&b, d.RepairSummary())
	}
	return b.String()
}

// forwardGuard returns a line if the host forwards only for containers.
func (d Host) forwardGuard() string {
	if len(d.Guard) == 0 {
		return ""
	}
	return fmt.Sprintf("weft turned on %s forwarding, for containers only (%s forwards all traffic)\n",
		strings.Join(d.Guard, " and "), d.Installation.Adapt("`weft set FORWARD_GUARD=off`"))
}

func writeIndented(b *strings.Builder, lines []string) {
	for _, l := range lines {
		fmt.Fprintf(b, "  %s\n", l)
	}
}

func each[T any](items []T, text func(T) string) []string {
	var out []string
	for _, x := range items {
		out = append(out, text(x))
	}
	return out
}

// number formats n as a table cell, or returns none if n is 0.
func number(n int, none string) []string {
	if n == 0 {
		return []string{none}
	}
	return []string{fmt.Sprint(n)}
}

// warning formats a warning line for display below a table.
func warning(about, what, remedy string) string {
	if remedy != "" {
		what += "; " + remedy
	}
	return fmt.Sprintf("! %s: %s", about, what)
}

func list(s []string) string { return terminal.OrDash(strings.Join(s, ",")) }

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
