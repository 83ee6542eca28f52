package connections

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// maxAlike is how many rows may differ only in an outside address, or only in the port. More become one row.
const maxAlike = 8

// Header has the titles of the columns of [Network.Rows].
var Header = []string{"FROM", "TO", "PORT", "COUNT", "LAST", "VERDICT"}

// rowKey has the words of a row that do not change with further packets.
type rowKey struct{ from, to, service, verdict string }

// row is one or more connections that read the same.
type row struct {
	rowKey
	example Connection
	count   uint64
	last    time.Time
}

// Rows returns the connections as a table for people, with the refused ones first. Both IP families of a container share
// a row. So do the many ports of a scan, and many addresses on the LAN or the internet.
func (n Network) Rows() [][]string {
	return n.table(func(c Connection) rowKey { return rowKey{c.From.Label(), c.To.Label(), c.Service(), c.Verdict()} })
}

// NarrowRows is [Network.Rows] for a narrow terminal: without groups, and without the reason for a verdict.
func (n Network) NarrowRows() [][]string {
	return n.table(func(c Connection) rowKey { return rowKey{c.From.placed(), c.To.placed(), c.Service(), c.outcome()} })
}

func (n Network) table(describe func(Connection) rowKey) (table [][]string) {
	var rows []row
	for _, c := range n.Connections {
		rows = append(rows, row{describe(c), c, c.Count, c.Last})
	}
	rows = merge(rows)
	rows = fold(rows, "addresses", func(r *row) (*string, string) { return &r.from, r.example.From.unnamedZone() })
	rows = fold(rows, "addresses", func(r *row) (*string, string) { return &r.to, r.example.To.unnamedZone() })
	rows = fold(rows, "ports", func(r *row) (*string, string) { return &r.service, r.example.Protocol.String() })
	for _, allowed := range []bool{false, true} {
		for _, r := range rows {
			if r.example.Allowed == allowed {
				table = append(table, []string{r.from, r.to, r.service, countText(r.count), timeText(r.last, n.Since), r.verdict})
			}
		}
	}
	return table
}

// merge joins the rows that read the same, and keeps their order.
func merge(rows []row) (merged []row) {
	index := map[rowKey]int{}
	for _, r := range rows {
		i, seen := index[r.rowKey]
		if !seen {
			index[r.rowKey] = len(merged)
			merged = append(merged, r)
			continue
		}
		merged[i].count += r.count
		if r.last.After(merged[i].last) {
			merged[i].last = r.last
		}
	}
	return merged
}

// fold joins rows if more than maxAlike differ in only one column. The function column returns that column of a row, and
// the word that stands for all its values, or "" if the row must stay apart.
func fold(rows []row, unit string, column func(*row) (cell *string, word string)) []row {
	foldedKey := func(r row) rowKey {
		cell, word := column(&r)
		if word != "" {
			*cell = word
		}
		return r.rowKey
	}
	alike := map[rowKey]int{}
	for _, r := range rows {
		alike[foldedKey(r)]++
	}
	rows = slices.Clone(rows)
	for i := range rows {
		if count := alike[foldedKey(rows[i])]; count > maxAlike {
			cell, word := column(&rows[i])
			*cell = fmt.Sprintf("%s, %d %s", word, count, unit)
		}
	}
	return merge(rows)
}

// unnamedZone returns lan or internet for an outside address without a name, and otherwise "".
func (e End) unnamedZone() string {
	if e.Kind != Outside || e.Name != "" {
		return ""
	}
	return e.Zone()
}

// Label returns the End's title with its host, and with the words by which rules match it: its groups or its zone.
func (e End) Label() string {
	label := e.placed()
	switch {
	case e.Kind == Outside:
		label += " (" + e.Zone() + ")"
	case e.Kind == Unknown:
		label += " (no known container)"
	case len(e.Groups) > 0:
		label += " (" + strings.Join(e.Groups, ",") + ")"
	}
	return label
}

// placed returns the End's title with its host.
func (e End) placed() string {
	if e.Host != "" {
		return e.Title() + " on " + e.Host
	}
	return e.Title()
}

// Verdict returns the verdict with the rule or the option that decides.
func (c Connection) Verdict() string {
	return c.outcome() + " by " + strings.TrimPrefix(c.By, "allow ")
}

func (c Connection) outcome() string {
	outcome := "refused"
	if c.Allowed {
		outcome = "allowed"
	}
	if c.Probe {
		return "probe " + outcome
	}
	return outcome
}

func countText(count uint64) string {
	if count == 0 {
		return "open"
	}
	return strconv.FormatUint(count, 10)
}

// timeText returns a local time, with its date unless the recording began on the same day.
func timeText(t, since time.Time) string {
	t = t.Local()
	if t.Format(time.DateOnly) == since.Local().Format(time.DateOnly) {
		return t.Format(time.TimeOnly)
	}
	return t.Format(time.DateTime)
}

// Period says since when the network records, and until when.
func (n Network) Period() string {
	since, until := n.Since.Local().Format(time.DateTime), n.Until.Local().Format(time.DateTime)
	switch {
	case n.Since.IsZero():
		return "does not record"
	case !n.Recording:
		return "has recorded from " + since + " to " + until
	case n.Until.IsZero():
		return "records since " + since + ", as long as it has a policy"
	}
	return "records since " + since + ", until " + until
}

// Notes returns what is special about the list, one sentence for each item.
func (n Network) Notes() (notes []string) {
	if n.FastPathOff {
		notes = append(notes, "the fast path is off while the network records")
	}
	for _, e := range n.LimitedClients {
		notes = append(notes, e.Label()+" has tried too many addresses or ports, so some of its connections are missing")
	}
	for _, e := range n.LimitedServers {
		notes = append(notes, e.Label()+" has had too many clients, so some of them are missing")
	}
	for _, traffic := range n.Unseen {
		if !slices.Contains(neverSeen, traffic) {
			notes = append(notes, "not listed: "+traffic)
		}
	}
	return notes
}
