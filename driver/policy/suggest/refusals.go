package suggest

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/policy"
)

// Effect says what it means for a recorded connection that a policy refuses it.
type Effect int

// These are the values of Effect, the gravest first.
const (
	Cut            Effect = iota // the connection works now
	CutScanner                   // it works now, but its client behaves like a port scan
	Unanswered                   // no server has accepted it
	AlreadyRefused               // it was refused, or the present policy refuses it
)

func (e Effect) String() string {
	return [...]string{"works", "works; client may be scanning", "no answer", "refused"}[e]
}

// Works reports whether a connection with this effect works now.
func (e Effect) Works() bool { return e == Cut || e == CutScanner }

// Refusal is a recorded connection that a policy would refuse. Its texts are printable.
type Refusal struct {
	From, To string
	Service  string // the protocol and the port, such as "tcp 80"
	Last     time.Time
	Effect   Effect
	By       string // the rule or the option that would refuse it
}

// Refusals returns the recorded connections that a policy would refuse, the gravest first. A connection counts once,
// although it may be recorded on two hosts and for two IP families.
func (t Traffic) Refusals(p policy.Policy) []Refusal {
	decide, decideNow := t.judge(p), t.judge(t.present)
	found := map[[3]string]Refusal{}
	for _, c := range t.seen {
		verdict := decide(c)
		if verdict.Allowed {
			continue
		}
		r := Refusal{From: t.title(c.From), To: t.title(c.To), Service: c.Service(), Last: c.Last, By: verdict.By}
		switch {
		case !c.Allowed || !decideNow(c).Allowed:
			r.Effect = AlreadyRefused
		case c.unanswered():
			r.Effect = Unanswered
		case c.limited:
			r.Effect = CutScanner
		}
		key := [3]string{r.From, r.To, r.Service}
		if other, known := found[key]; !known || cmp.Or(cmp.Compare(r.Effect, other.Effect), other.Last.Compare(r.Last)) < 0 {
			found[key] = r
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b Refusal) int {
		return cmp.Or(cmp.Compare(a.Effect, b.Effect), cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To), cmp.Compare(a.Service, b.Service))
	})
}
