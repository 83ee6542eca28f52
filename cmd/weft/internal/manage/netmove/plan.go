// Package netmove moves one network that no Compose project owns from Docker's drivers to weft, and back, or updates
// its options. It creates the network again under its name, and reconnects the containers. It recreates no container and
// edits no file.
//
// Entry points: [NewPlan], [Plan.Describe], [Plan.Run], [FindUnfinished].
package netmove

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/safefile"
)

// Options selects a network, and says what to do with it.
type Options struct {
	Network string // Network is a name or an ID.
	Driver  string // Driver is the engine's name for the plugin, such as weft:latest.
	Egress  string // Egress is engine or driver. If it is empty, the containers decide.
	Sudo    string // Sudo precedes the commands that the user is advised to type.
	Changes Changes
	Update  bool   // Update means that the network is on weft, and stays there.
	Socket  string // Socket is the plugin's admin socket. It is "" if it is unknown, as for --undo.
	// Publish runs weft publish with these arguments.
	Publish func(context.Context, []string) error
	// Scope has the direction and the facts of the host. The plan fills in networks, services and rules.
	compare.Scope
	// PluginNetworks returns weft's networks, which have the settings that Docker does not know.
	PluginNetworks func(context.Context) []status.Network
}

// Plan is a move that has passed all checks which need no downtime.
type Plan struct {
	options Options
	info    engine.Info
	lock    safefile.Lock
	stopped docker.StoppedPlugins

	move       journal
	resumed    bool               // whether move is that of an earlier run
	containers []engine.Container // the present state of the move's members
	notes      []string
	grants     []compare.Grant
	unchanged  bool     // whether an update finds the network as it should be
	warnings   []string // what the run could not restore

	listing     engine.Listing              // all containers of the host when the plan was made
	lastSeen    map[string]engine.Container // the members' latest state during the run, by ID
	listed      []engine.Container          // all containers of the host, as last listed
	unpublished map[string]error            // why a step of weft publish has failed, by its line
}

// NewPlan reads a network and its containers. It changes nothing, but keeps other moves out until [Plan.Close].
func NewPlan(ctx context.Context, o Options) (*Plan, error) {
	defer progress.Begin(ctx, "reading the network, and testing what works now").End()
	info, err := o.Docker.Info(ctx)
	if err != nil {
		return nil, err
	}
	p := &Plan{options: o, info: info, lastSeen: map[string]engine.Container{}, unpublished: map[string]error{}}
	if err := p.lockJournal(); err != nil {
		return nil, err
	}
	if err := steps.OrInterrupted(ctx, p.prepare(ctx)); err != nil {
		err = p.withDownAfterKill(ctx, err)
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

func (p *Plan) prepare(ctx context.Context) error {
	if err := p.readJournal(); err != nil {
		return err
	}
	if !p.resumed {
		if err := p.readNetwork(ctx); err != nil {
			return err
		}
	}
	if p.Empty() {
		return nil
	}
	if err := p.checkSubnetsFree(ctx); err != nil {
		return err
	}
	if err := p.readMembers(ctx); err != nil {
		return err
	}
	if !p.resumed || p.Updates() {
		if err := p.planTarget(ctx); err != nil {
			return err
		}
	}
	if p.Updates() {
		if err := p.noteDrains(ctx); err != nil {
			return err
		}
	}
	if p.options.Undo {
		if err := p.prepareWayBack(ctx); err != nil {
			return err
		}
	}
	if p.reverses() {
		return nil
	}
	if err := p.askPlugin(ctx); err != nil {
		return err
	}
	return p.predict(ctx)
}

// prepareWayBack refuses an --undo that Docker could not finish, and takes note of a stopped plugin.
func (p *Plan) prepareWayBack(ctx context.Context) error {
	if p.destination().Driver == "bridge" {
		if err := p.options.CheckWayBack(p.info); err != nil {
			return err
		}
	}
	return p.stopped.Add(ctx, p.options.Docker, p.move.pluginName())
}

func (p *Plan) readNetwork(ctx context.Context) error {
	var found []network
	if _, err := p.options.Docker.Inspect(ctx, engine.Networks, []string{p.options.Network}, &found); err != nil {
		return err
	}
	if len(found) == 0 {
		return fmt.Errorf("network %s: not found; choose one of docker network ls", p.options.Network)
	}
	p.move.From = found[0]
	p.move.Changes = p.options.Changes
	if p.options.Update {
		return p.readUpdate(ctx)
	}
	if p.Empty() {
		return p.checkSameOptions()
	}
	return cmp.Or(p.checkNetwork(ctx), p.move.Changes.check(p.move.From))
}

// Empty reports whether the network is where it should go.
func (p *Plan) Empty() bool {
	switch {
	case p.resumed:
		return false
	case p.Updates():
		return p.unchanged
	case p.options.Undo:
		return p.move.From.compared().BuiltIn()
	}
	return samePlugin(p.move.From.Driver, p.options.Driver)
}

func samePlugin(a, b string) bool {
	return strings.TrimSuffix(a, ":latest") == strings.TrimSuffix(b, ":latest")
}

// reverses reports whether the user wants the opposite of an unfinished move.
func (p *Plan) reverses() bool { return p.resumed && p.options.Undo != p.move.leavesWeft() }

func (p *Plan) name() string { return p.move.From.Name }
