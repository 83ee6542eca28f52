package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/remedy"
)

// Code names a kind of finding. It is stable: metrics, alerts and scripts use it.
type Code string

// Severity says how much a finding matters.
type Severity string

// These are the severities of findings. Only an Error changes the exit code of a command.
const (
	Error   Severity = "error"   // something does not work
	Warning Severity = "warning" // something works, but not as it should, or will soon fail
	Note    Severity = "note"    // the finding is information that may need no action
)

// Kind describes all findings with one code.
type Kind struct {
	Code     Code     `json:"code"`
	Severity Severity `json:"severity"`
	Title    string   `json:"title"`   // says what is wrong, without naming the affected object
	Follows  string   `json:"follows"` // the consequence for containers
	Do       string   `json:"do"`      // the remedy: what to type or to change
	// Cuts is set if some containers lose connectivity while the problem lasts.
	Cuts bool `json:"cuts"`
	// From lists the codes that often cause this one; check those first.
	From []Code `json:"from,omitempty"`
}

// Finding is one thing that is wrong.
type Finding struct {
	Kind
	// Subject names what the finding is about: a network, an interface, a host.
	Subject string `json:"subject,omitempty"`
	// ID identifies the subject: it is a network, endpoint or host ID, an address, or a subnet.
	ID     string `json:"id,omitempty"`
	Detail string `json:"detail,omitempty"` // what exactly was found
	// Compose has the lines that give the network its policy in a Compose file.
	Compose string `json:"compose,omitempty"`
	// VNI limits an address in ID to one overlay network, unless it is 0.
	VNI uint32 `json:"-"`
	// Container names the container with whose restart the remedy ends, if any.
	Container string `json:"-"`
	// Caution is the part of Follows that warns about that restart.
	Caution string `json:"-"`
}

// Of returns a finding of this kind.
func (c Code) Of(subject, format string, args ...any) Finding {
	return Finding{Kind: kinds()[c].with(c), Subject: subject, Detail: fmt.Sprintf(format, args...)}
}

func (k Kind) with(c Code) Kind { k.Code = c; return k }

// About returns the finding with the ID of its subject.
func (f Finding) About(id string) Finding { f.ID = id; return f }

// Doing returns the finding with a remedy that names its subject.
func (f Finding) Doing(format string, args ...any) Finding {
	f.Do = fmt.Sprintf(format, args...)
	return f
}

// ForContainer puts a container's name, if it is known, into a remedy that ends with its stop or restart.
func (f Finding) ForContainer(name string) Finding {
	if before, stops := strings.CutSuffix(f.Do, stop+"CONTAINER"); stops && name != "" {
		f.Do = before + stop + name
	}
	if name == "" || !strings.Contains(f.Do, restart) {
		return f
	}
	f.Container = name
	return f.RestartingBy(remedy.Restart(name))
}

const restart, stop = "docker restart ", "docker stop "

// RestartingBy replaces the restart at the end of the remedy. The caution goes to Follows, so that a command stays one.
func (f Finding) RestartingBy(advice remedy.Advice) Finding {
	before, _, ok := strings.Cut(f.Do, restart)
	if !ok {
		return f
	}
	f.Do = remedy.Advice{First: advice.First, Command: before + advice.Command}.Text("")
	f.Follows = strings.TrimSuffix(f.Follows, "; "+f.Caution)
	f.Caution = advice.Caution
	if f.Caution != "" {
		f.Follows += "; " + f.Caution
	}
	return f
}

// For returns the finding with commands that suit an installation.
func (f Finding) For(in remedy.Installation) Finding {
	f.Detail = in.Adapt(f.Detail)
	f.Do = in.Adapt(f.Do)
	return f
}

// Remedy returns Do after its caution, for output that omits Follows.
func (f Finding) Remedy() string {
	return remedy.Advice{Caution: f.Caution, Command: f.Do}.Text("")
}

// String returns the finding in one line.
func (f Finding) String() string {
	s := f.Title
	if f.Subject != "" {
		s = f.Subject + ": " + s
	}
	if f.Detail != "" {
		s += ": " + f.Detail
	}
	if f.Do != "" {
		s += "; " + f.Remedy()
	}
	return s
}

// Kinds returns all kinds, sorted by code.
func Kinds() []Kind {
	var list []Kind
	for _, c := range slices.Sorted(maps.Keys(kinds())) {
		list = append(list, kinds()[c].with(c))
	}
	return list
}

// Sort puts the most severe findings first, and causes before their consequences. A cause ranks as high as its most
// severe consequence.
func Sort(list []Finding) {
	weights := map[Severity]int{Note: 0, Warning: 1, Error: 2}
	worst := map[Code]int{} // for each code, the weight of its most severe consequence
	for _, f := range list {
		for _, c := range f.Code.causes() {
			worst[c] = max(worst[c], weights[f.Severity])
		}
	}
	weight := func(f Finding) int { return max(weights[f.Severity], worst[f.Code]) }
	slices.SortStableFunc(list, func(a, b Finding) int {
		return cmp.Or(
			cmp.Compare(weight(b), weight(a)),
			cmp.Compare(len(a.Code.causes()), len(b.Code.causes())),
			cmp.Compare(a.Code, b.Code), cmp.Compare(a.Subject, b.Subject))
	})
}

// causes returns the codes that often cause c, directly or indirectly.
func (c Code) causes() []Code {
	list := slices.Clone(kinds()[c].From)
	for _, from := range kinds()[c].From {
		list = append(list, from.causes()...)
	}
	return list
}
