package move

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	"github.com/weftnet/weft/cmd/weft/internal/manage/dependents"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// Task is the part of the journal for a move that another package has planned: that of a Compose project, or a pin.
type Task struct {
	Subject string   // Subject is such as "project shop".
	Dir     string   `json:",omitempty"` // Dir is where the command must be typed, if that matters.
	Args    []string // Args are the arguments of weft that select the subject.
	Undo    bool     `json:",omitempty"` // Undo means that the networks leave weft. Args lacks that flag.

	Edits      []composefile.Edit `json:",omitempty"`
	Compose    Compose            `json:",omitzero"` // Compose creates the new networks.
	Pins       *Pins              `json:",omitempty"`
	Conclusion []string           `json:",omitempty"` // Conclusion has the last lines after a success.
}

func (t Task) command(sudo string, undo bool) string {
	command := sudo + steps.Line("weft", t.Args...)
	if undo {
		command += " --undo"
	}
	if t.Dir == "" {
		return command
	}
	return steps.Line("cd", t.Dir) + " && " + command
}

// Request is a task, with the networks and containers that it concerns.
type Request struct {
	Task
	Networks []Replacement
	// Containers has the inspected containers that have settings. The others on the networks are found.
	Containers []Container
	Baseline   compare.Baseline

	// The remaining fields are for the work of a killed command that has left a journal of 1.4.0.
	Begun   bool               // Begun means that containers may be down, so that a refusal would do harm.
	Others  []dependents.Other // Others has the host's other containers that ran.
	Probes  []compare.Probe    // Probes has those that passed before that command.
	CleanUp []steps.Step       // CleanUp removes what that command has left, once the new journal is written.
}

// Replacement is a network, and the successor that Compose is expected to create.
type Replacement struct {
	From, To docker.Network
	Amends   bool // Amends is set if To has subnets or a bridge name that the project's files lack.
}

// Container is a container of a task, as it was before the move.
type Container struct {
	engine.Container
	Settings
}

// Resume reports whether a task is unfinished, and prepares to finish or reverse it. It refuses if another command has
// left the journal, which isOwn decides.
func (p *Plan) Resume(ctx context.Context, isOwn func(Task) bool) (resumed bool, err error) {
	if !p.resumed {
		return false, nil
	}
	if p.move.Task == nil || !isOwn(*p.move.Task) {
		return false, p.unfinishedError()
	}
	p.notef("An earlier %s of the %s did not finish. This run uses the settings that it has recorded.", p.Verb(), p.move.subject())
	if err := p.prepareTask(ctx); err != nil {
		return false, p.withDownAfterKill(ctx, err)
	}
	return true, nil
}

func (p *Plan) prepareTask(ctx context.Context) error {
	if err := p.checkSubnetsFree(ctx); err != nil {
		return err
	}
	if err := p.readMembers(ctx); err != nil {
		return err
	}
	return p.prepareWayBack(ctx)
}

// Adopt makes a request the plan's move, in place of any earlier one, and checks its containers.
func (p *Plan) Adopt(ctx context.Context, r Request) error {
	p.move = journal{Task: &r.Task, Baseline: r.Baseline, Probes: r.Probes, Others: r.Others}
	p.resumed, p.cleanUp = r.Begun, r.CleanUp
	p.notes, p.warnings, p.options.Services = nil, nil, nil
	for _, n := range r.Networks {
		p.move.Networks = append(p.move.Networks, &replacement{From: network(n.From), To: network(n.To), Amends: n.Amends})
	}
	if err := p.addMembers(ctx, r.Containers); err != nil {
		return err
	}
	if err := p.prepareTask(ctx); err != nil {
		return p.withDownAfterKill(ctx, err)
	}
	p.move.Ended = nil // The request may have containers that the move does not concern.
	for _, n := range p.move.Networks {
		for _, c := range p.containers {
			n.From.completeSubnets(c.Endpoint(n.name()))
		}
	}
	p.stageSidecars()
	return nil
}

// addMembers records the containers with their fixed MAC addresses. If one has already lost an endpoint that it is to
// get, a rollback connects that endpoint too.
func (p *Plan) addMembers(ctx context.Context, list []Container) error {
	var inspected []engine.Container
	for _, c := range list {
		inspected = append(inspected, c.Container)
	}
	if _, err := p.options.Docker.ReadFixedMACs(ctx, inspected); err != nil {
		return err
	}
	for i, c := range inspected {
		m := p.move.memberOf(c)
		m.Settings = list[i].Settings
		m.Running = m.Running && p.resumed // Otherwise, its present state counts.
		for name, wanted := range m.Wanted {
			m.Endpoints[name] = wanted
			if c.AttachedTo(name) {
				m.Endpoints[name] = c.Endpoint(name)
				wanted.FixedMAC = c.Endpoint(name).FixedMAC
				m.Wanted[name] = wanted
			}
		}
		p.move.Members = append(p.move.Members, m)
	}
	return nil
}

// stageSidecars keeps a container from starting before the one whose namespace it shares.
func (p *Plan) stageSidecars() {
	for i, m := range p.move.Members { // An owner comes before its sidecars.
		for _, owner := range p.move.Members {
			if p.lastSeen[m.ID].SharesNamespaceOf(p.lastSeen[owner.ID]) {
				p.move.Members[i].Stage = max(p.move.Members[i].Stage, owner.Stage)
			}
		}
	}
}

// editSteps returns the steps that edit or restore the project's files. Once a move has begun, a file that the user has
// changed must not keep the containers down.
func (p *Plan) editSteps(forward bool) (list []steps.Step) {
	if p.move.Task == nil {
		return nil
	}
	if forward {
		list = slices.Clone(p.cleanUp)
	}
	for _, edit := range p.move.Task.Edits {
		step := edit.Step()
		if !forward {
			step = edit.UndoStep()
		}
		change := step.Do
		step.Do = func(ctx context.Context) error {
			err := change(ctx)
			if !errors.Is(err, composefile.ErrEdited) || forward && !p.resumed {
				return err
			}
			p.warnings = append(p.warnings, fmt.Sprintf("Warning: %s was edited meanwhile, and stays as it is. "+
				"Before the next up, check that it names the drivers that docker network ls shows.", edit.Path))
			return nil
		}
		list = append(list, step)
	}
	if !forward {
		slices.Reverse(list)
	}
	return list
}
