package doctor

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/terminal"
)

// Document is the output of `weft doctor --json`. Its form is stable: fields are added, never
// renamed.
type Document struct {
	Checked  string           `json:"checked"` // a description of what doctor checked
	Findings []health.Finding `json:"findings"`
}

// Bad reports whether any finding is an error.
func (d Document) Bad() bool {
	return slices.ContainsFunc(d.Findings, func(f health.Finding) bool { return f.Severity == health.Error })
}

// isConsequence reports whether another finding about the same host is the cause of f. Print omits such findings.
func (d Document) isConsequence(f health.Finding) bool {
	return f.ID != "" && slices.ContainsFunc(d.Findings, func(o health.Finding) bool { return o.ID == f.ID && slices.Contains(f.From, o.Code) })
}

// sameAdvice reports whether two findings can share a block. Lines for a Compose file belong to a single finding.
func sameAdvice(a, b health.Finding) bool {
	return a.Follows == b.Follows && a.Do == b.Do && a.Compose == "" && b.Compose == ""
}

// Print writes the findings, and a line that counts them. Consecutive findings with the same advice share a block.
func (d Document) Print(w io.Writer) error {
	var b strings.Builder
	count := map[health.Severity]int{}
	shown := slices.DeleteFunc(slices.Clone(d.Findings), d.isConsequence)
	for i, f := range shown {
		count[f.Severity]++
		fmt.Fprintf(&b, "%s: ", strings.ToUpper(string(f.Severity)))
		if f.Subject != "" {
			fmt.Fprintf(&b, "%s: ", f.Subject)
		}
		b.WriteString(f.Title)
		if f.Detail != "" {
			fmt.Fprintf(&b, " (%s)", f.Detail)
		}
		b.WriteString("\n")
		if i+1 < len(shown) && sameAdvice(f, shown[i+1]) {
			continue
		}
		fmt.Fprintf(&b, "  so: %s\n  do: %s\n", f.Follows, f.Do)
		if f.Compose != "" {
			fmt.Fprintf(&b, "  %s\n%s", compose.PolicyAdvice, f.Compose)
		}
		b.WriteString("\n")
	}
	var counts []string
	for _, s := range []health.Severity{health.Error, health.Warning, health.Note} {
		if count[s] > 0 {
			counts = append(counts, plural(count[s], string(s)))
		}
	}
	if counts == nil {
		counts = []string{"nothing is wrong"}
	}
	fmt.Fprintf(&b, "%s\nchecked: %s\n", strings.Join(counts, ", "), d.Checked)
	_, err := io.WriteString(w, terminal.Printable(b.String()))
	return err
}

// Document returns the findings, and what was checked.
func (f Facts) Document() Document {
	parts := []string{"kernel " + f.Host.Kernel, "firewall", "routes"}
	if f.Engine != nil {
		s := "Docker " + f.Engine.Version
		if f.Backend != "" {
			s += " with " + f.Backend
		}
		parts = append(parts, s)
	}
	for _, p := range f.Plugins {
		if p.Error == "" {
			parts = append(parts, fmt.Sprintf("weft %s with %s, %s and %s", p.Version,
				plural(len(p.Networks), "network"), plural(len(p.Endpoints), "endpoint"), plural(len(p.Cluster.Peers), "other host")))
		}
	}
	return Document{Checked: strings.Join(parts, ", "), Findings: f.Findings()}
}

func plural(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
