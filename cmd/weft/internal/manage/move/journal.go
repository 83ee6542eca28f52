package move

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/dependents"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/handover"
	"github.com/weftnet/weft/internal/safefile"
)

// journalName is the journal's file in Docker's data directory, which exists with or without the plugin.
const journalName = "weft-migrate-network.json"

// journal has all that is needed to finish or reverse a move once the networks are gone. It is a stored format.
type journal struct {
	Task     *Task          `json:",omitempty"` // nil for a [NetworkPlan]
	Networks []*replacement `json:",omitempty"`
	Members  []member       // in the order in which those of one stage start
	Baseline compare.Baseline
	Probes   []compare.Probe
	Agreed   []string // the lines of the comparison that the user has read

	Changes Changes `json:",omitzero"`
	// Handover is set for an update. The policy and antispoof are in the options of both definitions as well.
	Handover     *handover.State     `json:",omitempty"`
	UnsavedPorts map[string][]string `json:",omitempty"` // by the IDs of the members' endpoints
	// Imported is the ID of the last network that has got all of Handover. What it lacks later, the user has removed.
	Imported string `json:",omitempty"`
	// Stopped is when the move had stopped the members. It is zero until then, and again before the next stop.
	Stopped time.Time `json:",omitzero"`
	// Ended has the members that ran, and have been removed or have finished since.
	Ended []member `json:",omitempty"`
	// Others has the host's other containers that ran.
	Others []dependents.Other `json:",omitempty"`
}

func (j journal) leavesWeft() bool {
	if j.Task != nil {
		return j.Task.Undo
	}
	return j.Networks[0].To.compared().BuiltIn()
}

func (p *Plan) journalPath() string { return filepath.Join(p.info.DockerRootDir, journalName) }

var errBusy = errors.New("another move, update or pin, or a command that it started, is running; wait until it ends")

// lockJournal keeps out the moves of all networks, since they can share containers.
func (p *Plan) lockJournal() (err error) {
	p.lock, err = p.options.Docker.LockJournal(p.info.DockerRootDir, errBusy)
	if err != nil && !errors.Is(err, errBusy) {
		return fmt.Errorf("%w; run this with sudo, on Docker's host", err)
	}
	return err
}

// loadJournal reads the journal of an unfinished move, if there is one.
func loadJournal(path string) (j journal, found bool, err error) {
	const ifDamaged = "check your networks and containers, and remove it"
	if found, err = docker.ReadJournal(path, &j, ifDamaged); !found {
		return j, false, err
	}
	if j.Task == nil && len(j.Networks) == 0 {
		var earlier singleNetworkJournal
		if _, err := docker.ReadJournal(path, &earlier, ifDamaged); err != nil {
			return j, false, err
		}
		earlier.addTo(&j)
	}
	if !j.isComplete() {
		return j, false, docker.DamagedJournal(path, ifDamaged)
	}
	return j, true, nil
}

// singleNetworkJournal has the fields that 1.4.0 and earlier releases wrote in another place.
type singleNetworkJournal struct {
	replacement
	Members []struct{ Endpoint *engine.Endpoint }
}

func (s singleNetworkJournal) addTo(j *journal) {
	j.Networks = []*replacement{&s.replacement}
	for i, m := range s.Members {
		if m.Endpoint != nil {
			j.Members[i].Endpoints = map[string]engine.Endpoint{s.name(): *m.Endpoint}
		}
	}
}

func (j journal) isComplete() bool {
	isDamaged := func(r *replacement) bool {
		if r == nil || r.name() == "" || r.To.Name != r.name() {
			return true
		}
		return j.Handover != nil && (r.From.Options == nil || r.To.Options == nil || r.To.Labels == nil)
	}
	if j.Task != nil {
		return j.Handover == nil && !slices.ContainsFunc(j.Networks, isDamaged)
	}
	return len(j.Networks) == 1 && !isDamaged(j.Networks[0])
}

// writeJournal records the move, with the probes that pass before it.
func (p *Plan) writeJournal(ctx context.Context) error {
	if !p.resumed {
		p.move.Probes = p.options.PassingProbes(ctx, p.containers, p.move.Baseline.Networks, p.move.networksAfter(), p.options.Networks)
	}
	p.move.Probes = slices.DeleteFunc(p.move.Probes, p.move.isObsolete)
	if err := p.checkUnchanged(ctx); err != nil {
		return err
	}
	if err := p.leaveClosed(ctx); err != nil {
		return err
	}
	others, err := dependents.Record(ctx, p.options.Docker, p.listed, p.containers, p.move.Others)
	if err != nil {
		return err
	}
	p.move.Others = others
	p.move.Stopped = time.Time{}
	return p.saveJournal()
}

func (p *Plan) saveJournal() error { return safefile.WriteJSON(p.journalPath(), p.move) }

// isObsolete reports whether a probe needs a container that has been removed, renamed or has finished, or a
// port or path that the user's changes may close.
func (j journal) isObsolete(probe compare.Probe) bool {
	if (probe.Port.IsValid() || probe.IsPath()) && j.Changes.mayClosePorts() {
		return true
	}
	hasAlias := func(m member) bool {
		isNamed := func(e engine.Endpoint) bool { return slices.Contains(e.Aliases, probe.Name) }
		return m.Running && slices.ContainsFunc(slices.Collect(maps.Values(m.Endpoints)), isNamed)
	}
	return !slices.Contains(j.running(), probe.Replica) || probe.Name != "" && !slices.ContainsFunc(j.Members, hasAlias)
}
