// Package pin makes Docker before version 29 store the addresses of containers. Package move connects a container
// again with --ip, and package project writes the address into a Compose file. The plugin keeps it from others.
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

	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/cmd/weft/internal/manage/project"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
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

	Host      move.Options
	Engine    *engine.Engine
	Networks  []status.Network // Networks, Endpoints and Pins are the plugin's.
	Endpoints []status.Endpoint
	Pins      []poolstatus.Pin
	LANs      map[string]bool // LANs has the IDs of the networks on a LAN.
	StateDir  string          // StateDir is the plugin's state directory.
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

// job is the change of one container, or of the services of one Compose project. 1.4.0 stored it as its journal.
type job struct {
	Undo      bool
	Addresses []address
	Container *engine.Container // the container to connect again, as it was before
	Sidecars  []string          // only in such a journal: the running containers that share its network namespace
	Project   engine.ComposeProject

	compose *project.PinPlan
}

// restarts reports whether a job concerns Docker, and not only the plugin.
func (j *job) restarts() bool { return j.Container != nil || j.compose != nil }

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

	options      Options
	mover        *move.Plan
	moverResumes bool     // whether the mover has a job from its journal
	restarted    []string // the mover's lines about the containers of all jobs
	containers   []engine.Container
	hasSubnet    map[subnetKey]bool
	jobs         []*job
	notes        []string
	leftOut      []error // why containers are left out, while the others are changed
	unusedPins   bool    // whether pins remain because their containers are gone
}

// NewPlan checks the selected containers. It keeps other moves out until [Plan.Close].
func NewPlan(ctx context.Context, o Options) (*Plan, error) {
	defer progress.Begin(ctx, "reading the containers and their projects").End()
	mover, err := move.Open(ctx, o.Host)
	if err != nil {
		return nil, err
	}
	p := &Plan{options: o, mover: mover, hasSubnet: map[subnetKey]bool{}}
	p.moverResumes, err = mover.Resume(ctx, func(t move.Task) bool { return t.Pins != nil })
	p.Resumed = p.moverResumes
	if err == nil && !p.Resumed {
		err = p.prepare(ctx)
	}
	if err := steps.OrInterrupted(ctx, err); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// Close releases the plan's lock.
func (p *Plan) Close() { p.mover.Close() }

func (p *Plan) prepare(ctx context.Context) (err error) {
	if p.containers, err = p.listContainers(ctx); err != nil {
		return err
	}
	if err := p.readEarlierJournal(); err != nil {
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
	if err := p.checkJobs(ctx); err != nil {
		return err
	}
	if len(p.jobs) == 0 && len(p.leftOut) > 0 {
		return p.leftOut[0]
	}
	return nil
}

// checkJobs has the mover check the containers, and leaves out the jobs with one that Docker cannot reconnect.
func (p *Plan) checkJobs(ctx context.Context) error {
	var possible []*job
	for _, j := range p.jobs {
		if j.restarts() {
			err := p.mover.Adopt(ctx, p.request(j))
			if refusal, ok := errors.AsType[move.ReconnectError](err); ok && !p.Resumed {
				p.leaveOut(j.adviseRecreation(refusal))
				continue
			}
			if err != nil {
				return err
			}
			p.restarted = append(p.restarted, p.mover.DescribeContainers()...)
		}
		p.noteClosingPorts(j)
		possible = append(possible, j)
	}
	p.jobs = possible
	return nil
}

// planProjects plans the jobs of Compose projects, and leaves out those whose files are unavailable.
func (p *Plan) planProjects(ctx context.Context) (err error) {
	for _, j := range p.jobs {
		if j.Project.Name == "" {
			continue
		}
		j.compose, err = project.NewPinPlan(ctx, p.composeOptions(j))
		if errors.As(err, new(project.UnavailableError)) {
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

func (p *Plan) composeOptions(j *job) project.PinOptions {
	c := project.PinOptions{Project: j.Project, Undo: j.Undo, Docker: p.options.Host.Docker}
	for _, a := range j.Addresses {
		c.Addresses = append(c.Addresses, project.ServiceAddress{Service: a.Service, Network: a.Network, Address: a.Order.Address})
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
	return p.moverResumes || slices.ContainsFunc(p.jobs, (*job).restarts)
}

// Describe returns the lines that the user reads before agreeing.
func (p *Plan) Describe() []string {
	if p.moverResumes {
		return p.mover.DescribeContainers()
	}
	var addresses, projects []string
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
	}
	return slices.Concat(p.notes, addresses, projects, p.restarted)
}
