package egress

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"
)

// maxRefusals limits the distinct refusals that a network keeps, and maxLogLines the lines that it logs per minute.
const maxRefusals, maxLogLines = 200, 10

// Refusal is a lookup or connection that was denied to a container.
type Refusal struct {
	Network   string     `json:"network"`   // the network's ID
	Container netip.Addr `json:"container"` // the container's address
	To        string     `json:"to"`        // the refused destination: a name, or an address and port
	Reason    string     `json:"reason"`
	Times     int        `json:"times"`
	Last      time.Time  `json:"last"`
}

// refusals holds a network's recent refusals.
type refusals struct {
	mu     sync.Mutex
	list   []Refusal
	total  uint64
	minute time.Time
	lines  int // the number of lines logged in the current minute
}

// refuse records and logs a refusal.
func (n *network) refuse(from netip.Addr, to, reason string) {
	to = strings.Map(func(r rune) rune { // a line break would forge a line of the list
		if unicode.IsPrint(r) && r != utf8.RuneError {
			return r
		}
		return '?'
	}, to[:min(len(to), 255)])
	if n.refused.add(Refusal{Network: n.rec.ID, Container: from, To: to, Reason: reason, Times: 1, Last: time.Now()}) {
		n.log.WithField("container", from.String()).Infof("egress_allow: refused %q: %s", to, reason)
	}
}

// add records a refusal, and reports whether to log it.
func (r *refusals) add(x Refusal) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.total++
	if i := slices.IndexFunc(r.list, func(y Refusal) bool { return y.Container == x.Container && y.To == x.To && y.Reason == x.Reason }); i >= 0 {
		r.list[i].Times++
		r.list[i].Last = x.Last
		return false
	}
	if len(r.list) >= maxRefusals {
		oldest := slices.MinFunc(r.list, func(a, b Refusal) int { return a.Last.Compare(b.Last) })
		r.list = slices.DeleteFunc(r.list, func(y Refusal) bool { return y == oldest })
	}
	r.list = append(r.list, x)
	if x.Last.Sub(r.minute) >= time.Minute {
		r.minute, r.lines = x.Last, 0
	}
	r.lines++
	return r.lines <= maxLogLines
}

// Refused returns the recent refusals, newest first, and each network's total since the plugin started.
func (g *Gate) Refused() ([]Refusal, map[string]uint64) {
	all, total := []Refusal{}, map[string]uint64{}
	for id, n := range g.networks.Members() {
		n.refused.mu.Lock()
		all, total[id] = append(all, n.refused.list...), n.refused.total
		n.refused.mu.Unlock()
	}
	slices.SortFunc(all, func(a, b Refusal) int { return cmp.Or(b.Last.Compare(a.Last), strings.Compare(a.To, b.To)) })
	for i := range all {
		all[i].Last = all[i].Last.UTC()
	}
	return all, total
}
