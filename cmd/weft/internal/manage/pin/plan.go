// Package pin makes Docker before version 29 store the addresses of containers. It connects a container again with
// --ip, or has package migrate write the address into a Compose file. The plugin keeps the address from others.
//
// Entry points: NewPlan, Plan.Describe, Plan.Run.
//
// Upstream: Docker 20.10.24, 28.5.2 (not 29.0.0): libnetwork/network.go, createEndpoint; moby/moby#50586.
package pin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/migrate"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/safefile"
	"github.com/weftnet/weft/ipam"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// firstWithNames is the first version of Docker that tells the plugin which container an address is for.
const firstWithNames = 29

// Options selects containers, and describes the host.
type Options struct {
	Containers []string // Containers has names or IDs. Without any, Network selects the containers.
	Network    string
	Undo       bool
	DryRun     bool
	Superuser  bool
	Sudo       string // Sudo precedes the commands that the user is advised to type.

	Docker    docker.Client
	Engine    *engine.Engine
	Networks  []status.Network // Networks, Endpoints and Pins are the plugin's.
	Endpoints []status.Endpoint
	Pins      []poolstatus.Pin
	LANs      map[string]bool                         // LANs has the IDs of the networks on a LAN.
	StateDir  string                                  // StateDir is the plugin's state directory.
	Send      func(context.Context, ipam.Order) error // Send has the plugin execute an order.
}

// args returns the arguments of weft that select the same containers.
func (o Options) args(undo bool) []string {
	args := []string{"address", "pin"}
	if undo {
		args = append(args, "--undo")
	}
	if o.Network != "" {
		args = append(args, "--network", o.Network)
	}
	return append(args, o.Containers...)
}

// job is the change of one container, or of the services of one Compose project. It is also the journal.
type job struct {
	Undo      bool
	Addresses []address
	Container *engine.Container     `json:",omitempty"` // the container to connect again, as it was before
	Sidecars  []string              `json:",omitempty"` // the running containers that share its network namespace
	Project   engine.ComposeProject `json:",omitzero"`

	compose *migrate.PinPlan
}

// address is an address of a container.
type address struct {
	Network string
	Service string `json:",omitempty"`
	Order   ipam.Order
}

// flag returns the flag with which Docker takes the address.
func (a address) flag() string {
	if a.Order.Address.Is6() {
		return "--ip6"
	}
	return "--ip"
}

// Plan is a change that has passed all checks which need no downtime.
type Plan struct {
	Resumed bool // Resumed means that the plan only finishes the job of a killed command.

	options    Options
	locked     safefile.Lock
	containers []engine.Container
	hasSubnet  map[subnetKey]bool
	jobs       []*job
	notes      []string
	leftOut    []error // why containers are left out, while the others are changed
	unusedPins bool    // whether pins remain because their containers are gone
}

// NewPlan checks the selected containers. It keeps other runs out until [Plan.Close].
func NewPlan(ctx context.Context, o Options) (*Plan, error) {
	defer progress.Begin(ctx, "reading the containers and their projects").End()
	p := &Plan{options: o, hasSubnet: map[subnetKey]bool{}}
	if err := p.lock(); err != nil {
		return nil, err
	}
	if err := steps.OrInterrupted(ctx, p.prepare(ctx)); err != nil {
		p.Close()
		return nil, p.withRemedy(err)
	}
	return p, nil
}

func (p *Plan) prepare(ctx context.Context) (err error) {
	if p.containers, err = p.listContainers(ctx); err != nil {
		return err
	}
	if err := p.readJournal(); err != nil {
		return err
	}
	if !p.Resumed && !p.unnecessary() {
		if err := p.chooseJobs(ctx); err != nil {
			return err
		}
	}
	if err := p.planProjects(ctx); err != nil {
		return err
	}
	if len(p.jobs) == 0 && len(p.leftOut) > 0 {
		return p.leftOut[0]
	}
	for _, j := range p.jobs {
		p.noteClosingPorts(j)
	}
	return nil
}

// planProjects plans the jobs of Compose projects, and leaves out those whose files are unavailable.
func (p *Plan) planProjects(ctx context.Context) (err error) {
	for _, j := range p.jobs {
		if j.Project.Name == "" {
			continue
		}
		j.compose, err = migrate.NewPinPlan(ctx, p.composeOptions(j))
		if errors.As(err, new(migrate.UnavailableError)) {
			p.leaveOut(err)
		} else if err != nil {
			return err
		}
	}
	p.jobs = slices.DeleteFunc(p.jobs, func(j *job) bool { return j.Project.Name != "" && j.compose == nil })
	return nil
}

// leaveOut makes the command fail only after it has changed the other containers.
func (p *Plan) leaveOut(reason error) {
	p.leftOut = append(p.leftOut, reason)
	p.notef("Left out: %v.", reason)
}

func (p *Plan) unnecessary() bool {
	return !p.options.Undo && p.options.Engine.MajorVersion() >= firstWithNames
}

func (p *Plan) composeOptions(j *job) migrate.PinOptions {
	o := p.options
	c := migrate.PinOptions{Project: j.Project, Undo: j.Undo, Args: o.args(o.Undo), Docker: o.Docker, Sudo: o.Sudo, Superuser: o.Superuser}
	for _, a := range j.Addresses {
		c.Addresses = append(c.Addresses, migrate.ServiceAddress{Service: a.Service, Network: a.Network, Address: a.Order.Address})
	}
	return c
}

func (p *Plan) notef(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(p.notes, note) {
		p.notes = append(p.notes, note)
	}
}

// NeedsConsent reports whether the plan changes a container or a file.
func (p *Plan) NeedsConsent() bool {
	return slices.ContainsFunc(p.jobs, func(j *job) bool { return j.Container != nil || j.compose != nil })
}

// Describe returns the lines that the user reads before agreeing.
func (p *Plan) Describe() []string {
	var addresses, projects, restarted []string
	for _, j := range p.jobs {
		verb := "Pin"
		if j.Undo {
			verb = "Unpin"
		}
		for _, a := range j.Addresses {
			addresses = append(addresses, fmt.Sprintf("%s %s of %s on %s", verb, a.Order.Address, a.Order.Name, a.Network))
		}
		if j.compose != nil {
			projects = append(projects, j.compose.Describe()...)
		}
		if j.Container != nil && j.Container.State.Running {
			restarted = append(restarted, j.Container.Name)
			restarted = append(restarted, j.Sidecars...)
		}
	}
	lines := slices.Concat(p.notes, addresses, projects)
	if len(restarted) > 0 {
		lines = append(lines, "Containers to restart: "+strings.Join(restarted, ", "))
	}
	return lines
}
