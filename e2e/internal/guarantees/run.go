//go:build e2e

package guarantees

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// These are the guarantees, and the parts of them that are told apart while a history shrinks.
const (
	addressStays      = "the address stays"
	addressIsUnique   = "no address is on two containers"
	addressReturns    = "an address that nobody will use again returns"
	containersRun     = "containers come back"
	containersReached = "containers are reached"
	closedStaysClosed = "closed stays closed"
	commandsWork      = "ordinary commands work"
)

// Violation is a broken guarantee.
type Violation struct {
	Guarantee, Detail string
}

func (v *Violation) Error() string { return fmt.Sprintf("%q is broken: %s", v.Guarantee, v.Detail) }

func violationf(guarantee, format string, args ...any) error {
	return &Violation{Guarantee: guarantee, Detail: fmt.Sprintf(format, args...)}
}

// Result is the outcome of a history.
type Result struct {
	Played    History    // the events that happened, up to the violation
	Excused   int        // how many refusals an exception covered
	Violation *Violation // nil if all guarantees held
}

// runner plays one history.
type runner struct {
	t        *testing.T
	site     *site
	engine   engine
	patience time.Duration

	model     *model
	addresses promisedAddresses
	ports     addedPorts

	states     map[string]containerState // the running containers after the last event
	excused    int
	oneOffs    int
	sourcePort uint16 // the last one that was used
}

// Run plays a history on a new host, which ends with the test. A violation does not fail the test. patience limits each
// wait for something that is promised.
func Run(t *testing.T, way Way, h History, patience time.Duration) (result Result) {
	t.Helper()
	r := &runner{
		t: t, site: newSite(t), patience: patience, sourcePort: firstSourcePort,
		model: newModel(), addresses: promisedAddresses{}, ports: addedPorts{},
	}
	if way == Docker {
		r.engine = newDockerEngine(t, r.site.lan)
	} else {
		r.engine = newQuickEngine(t, r.site.lan)
	}
	r.configureHost()
	defer func() {
		if t.Failed() {
			t.Logf("the history so far:\n%s", result.Played)
		}
	}()
	for _, e := range h {
		if !r.model.possible(e) {
			continue
		}
		result.Played = append(result.Played, e)
		err := r.step(e)
		if errors.As(err, &result.Violation) {
			break
		}
		if err != nil {
			t.Fatalf("%s: %v", e, err)
		}
	}
	if r.model.vlanMissing {
		r.site.addVLAN(r.engine.host())
	}
	if docker, ok := r.engine.(*dockerEngine); ok {
		docker.e.RemoveAll(t) // It checks that no address has leaked, and that nothing is left to repair.
	}
	result.Excused = r.excused
	return result
}

func (r *runner) configureHost() { r.site.configure(r.engine.host(), r.model) }

// step plays an event and checks the guarantees.
func (r *runner) step(e Event) error {
	r.addresses.before(r.model, e)
	if err := r.play(e); err != nil {
		return err
	}
	if err := r.checkContainers(); err != nil {
		return err
	}
	return r.checkPaths()
}

// record adds an event that has happened to the model.
func (r *runner) record(e Event) {
	r.model.apply(e)
	r.ports.after(r.model, e)
}

// eventually repeats a check until it passes, or fails after the patience has run out.
func (r *runner) eventually(check func() error) error {
	deadline := time.Now().Add(r.patience)
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		expired := time.Now().After(deadline)
		err := check()
		if err == nil || expired {
			return err
		}
		time.Sleep(pause)
	}
}
