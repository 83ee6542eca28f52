package netmove

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/dependents"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/internal/handover"
	"github.com/weftnet/weft/internal/safefile"
)

// journalName is the journal's file in Docker's data directory, which exists with or without the plugin.
const journalName = "weft-migrate-network.json"

// journal has all that is needed to finish or reverse a move once the network is gone. It is a stored format.
type journal struct {
	From, To network
	Members  []member // in the order in which they start
	Baseline compare.Baseline
	Probes   []compare.Probe
	Agreed   []string // the lines of the comparison that the user has read

	Changes Changes `json:",omitzero"`
	// Handover is set for an update. The policy and antispoof are in the options of From and To as well.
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

func (j journal) leavesWeft() bool { return j.To.compared().BuiltIn() }

func (j journal) isCompleteUpdate() bool {
	return j.From.Options != nil && j.To.Options != nil && j.To.Labels != nil
}

func (j journal) pluginName() string {
	if j.leavesWeft() {
		return j.From.Driver
	}
	return j.To.Driver
}

func (p *Plan) journalPath() string { return filepath.Join(p.info.DockerRootDir, journalName) }

var errBusy = errors.New("another weft migrate --network or weft network update, or a command that it started, is running; wait until it ends")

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
	found, err = docker.ReadJournal(path, &j, ifDamaged)
	if found && !j.isComplete() {
		return j, false, docker.DamagedJournal(path, ifDamaged)
	}
	return j, found, err
}

func (j journal) isComplete() bool {
	return j.From.Name != "" && j.To.Name == j.From.Name && (j.Handover == nil || j.isCompleteUpdate())
}

// Unfinished is a move that was interrupted, or is still running.
type Unfinished struct {
	Network, Action string // Action is "update", or such as "move to weft".
	Finish, Reverse string // Finish and Reverse are the commands that end the move. An update has no Reverse.
}

// FindUnfinished reads the journal in an engine's data directory. It takes no lock, and needs no running engine.
func FindUnfinished(dataRoot string) (move Unfinished, found bool, err error) {
	j, found, err := loadJournal(filepath.Join(dataRoot, journalName))
	if !found {
		return move, false, err
	}
	if j.Handover != nil {
		return Unfinished{Network: j.From.Name, Action: "update", Finish: j.command(false)}, true, nil
	}
	return Unfinished{
		Network: j.From.Name, Action: "move to " + j.To.driverText(),
		Finish: j.command(j.leavesWeft()), Reverse: j.command(!j.leavesWeft()),
	}, true, nil
}

// readJournal takes over the move of a run that did not finish.
func (p *Plan) readJournal() error {
	move, found, err := loadJournal(p.journalPath())
	if !found {
		return err
	}
	p.move = move
	word := p.options.Network
	sameNetwork := word == p.name() || len(word) >= shortID && strings.HasPrefix(p.move.From.ID, word)
	sameChanges := p.options.Changes.IsZero() || slices.Equal(p.options.Changes.args(), p.move.Changes.args())
	resumes := !p.options.Update && sameChanges
	if p.Updates() {
		resumes = p.options.Update && samePlugin(p.options.Driver, p.move.To.Driver)
	}
	if !sameNetwork || !resumes {
		return fmt.Errorf("the %s of the network %s is unfinished; first type: %s", p.Verb(), p.name(), p.options.Sudo+p.move.command(p.move.leavesWeft()))
	}
	p.resumed = true
	if p.Updates() {
		p.notef("Any network that has the name %s now is replaced.", p.name())
	}
	if !sameChanges { // This is the way out if the plugin refuses both the old options and the new ones.
		p.notef("An earlier update of %s did not finish. These changes replace its %s.", p.name(), strings.Join(p.move.Changes.args(), " "))
		p.move.Changes = p.options.Changes
		return p.applyChanges()
	}
	p.notef("An earlier %s of %s did not finish. This run uses the settings that it has recorded.", p.Verb(), p.name())
	return nil
}

// writeJournal records the move, with the probes that pass before it.
func (p *Plan) writeJournal(ctx context.Context) error {
	if !p.resumed {
		p.move.Probes = p.options.PassingProbes(ctx, p.containers, p.move.Baseline.Networks, p.move.networksWith(p.move.To), p.options.Networks)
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
		return m.Running && m.Endpoint != nil && slices.Contains(m.Endpoint.Aliases, probe.Name)
	}
	return !slices.Contains(j.running(), probe.Replica) || probe.Name != "" && !slices.ContainsFunc(j.Members, hasAlias)
}
