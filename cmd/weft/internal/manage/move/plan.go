// Package move restarts containers on other networks, or with other settings on theirs. It has the one journal and the
// one rollback of weft migrate, weft network update and weft address pin. It never recreates a container.
//
// [NewNetworkPlan] plans the move or the update of a network that no Compose project owns. Other packages plan a [Task]
// themselves, with [Open], [Plan.Resume] and [Plan.Adopt]. [Plan.Run] carries out either.
package move

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/safefile"
	"github.com/weftnet/weft/ipam"
)

// Options describes the host.
type Options struct {
	// Scope has the direction and the facts of the host. The plan fills in networks, services and rules.
	compare.Scope
	Sudo   string // Sudo precedes the commands that the user is advised to type.
	Socket string // Socket is the plugin's admin socket. It is "" if it is unknown, as for --undo.
	// Publish runs weft publish with these arguments. Only an update needs it.
	Publish func(context.Context, []string) error
	// Send has the plugin execute an order. Only a pin needs it.
	Send func(context.Context, ipam.Order) error
	// UpCommand returns the command with which Compose would create a container again, or "".
	UpCommand func(engine.Container) string
}

// Plan is a move that has passed all checks which need no downtime.
type Plan struct {
	options Options
	info    engine.Info
	lock    safefile.Lock
	stopped docker.StoppedPlugins

	move       journal
	resumed    bool               // whether an earlier run has begun the move
	containers []engine.Container // the present state of the move's members
	notes      []string
	warnings   []string     // what the run could not restore
	cleanUp    []steps.Step // see [Request.CleanUp]

	listing     engine.Listing              // all containers of the host when the plan was made
	lastSeen    map[string]engine.Container // the members' latest state during the run, by ID
	listed      []engine.Container          // all containers of the host, as last listed
	unpublished map[string]error            // why a step of weft publish has failed, by its line
}

// Open keeps other moves out until [Plan.Close], and reads the journal of one that is unfinished.
func Open(ctx context.Context, o Options) (*Plan, error) {
	info, err := o.Docker.Info(ctx)
	if err != nil {
		return nil, err
	}
	p := &Plan{options: o, info: info, lastSeen: map[string]engine.Container{}, unpublished: map[string]error{}}
	if err := p.lockJournal(); err != nil {
		return nil, err
	}
	if p.move, p.resumed, err = loadJournal(p.journalPath()); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// Close releases the plan's locks.
func (p *Plan) Close() {
	p.stopped.Unlock()
	p.lock.Unlock()
}

// prepareWayBack refuses an --undo that Docker could not finish, and takes note of stopped plugins.
func (p *Plan) prepareWayBack(ctx context.Context) error {
	if !p.options.Undo {
		return nil
	}
	var drivers []string
	for _, r := range p.move.Networks {
		if r.side(!p.reverses()).Driver == "bridge" {
			if err := p.options.CheckWayBack(p.info); err != nil {
				return err
			}
		}
		drivers = append(drivers, r.pluginName())
	}
	slices.Sort(drivers)
	for _, driver := range slices.Compact(drivers) {
		if err := p.stopped.Add(ctx, p.options.Docker, driver); err != nil {
			return err
		}
	}
	return nil
}

func samePlugin(a, b string) bool {
	return strings.TrimSuffix(a, ":latest") == strings.TrimSuffix(b, ":latest")
}

// reverses reports whether the user wants the opposite of an unfinished move.
func (p *Plan) reverses() bool { return p.resumed && p.options.Undo != p.move.leavesWeft() }

func (p *Plan) notef(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// DescribeContainers returns the lines about the containers and the plugins that the user reads before agreeing.
func (p *Plan) DescribeContainers() (lines []string) {
	running := p.move.membersWhere(func(m member) bool { return m.Running })
	if names := namesOf(slices.Concat(inStages(running)...)); len(names) > 0 {
		lines = append(lines, "Containers to restart: "+strings.Join(names, ", "))
	}
	if names := namesOf(p.move.membersWhere(func(m member) bool { return !m.Running })); len(names) > 0 {
		lines = append(lines, "Containers that stay stopped: "+strings.Join(names, ", "))
	}
	return slices.Concat(lines, p.notes, p.stopped.Notes)
}

// HasContainers reports whether the move concerns a container, running or not.
func (p *Plan) HasContainers() bool { return len(p.move.Members) > 0 }

func (p *Plan) beforeDocker29() bool { return p.dockerMajor() < 29 }

func (p *Plan) dockerMajor() int {
	e := engine.Engine{Version: p.info.ServerVersion}
	return e.MajorVersion()
}
