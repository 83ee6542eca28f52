package project

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/internal/engine"
)

// ServiceAddress is the address of a service on a network, which has the engine's name.
type ServiceAddress struct {
	Service, Network string
	Address          netip.Addr
}

// PinOptions says which addresses weft address pin writes into a project, or takes out of it.
type PinOptions struct {
	Project   engine.ComposeProject
	Addresses []ServiceAddress
	Undo      bool
	Docker    docker.Client
}

// PinPlan changes the fixed addresses of services in their files.
type PinPlan struct {
	plan      *Plan
	addresses []ServiceAddress
	undo      bool
}

// UnavailableError means that the files of a project are not on this host.
type UnavailableError struct{ error }

// NewPinPlan reads a project and its containers. It changes nothing.
func NewPinPlan(ctx context.Context, o PinOptions) (*PinPlan, error) {
	pin := &PinPlan{addresses: o.Addresses, undo: o.Undo}
	if err := CheckFileSizes(o.Project); err != nil {
		return nil, err
	}
	project, found := FindProject(o.Project)
	if !found {
		missing := fmt.Errorf("project %s: its Compose files are not in %s on this host", o.Project.Name, o.Project.Dir)
		return nil, UnavailableError{pin.byHand(missing)}
	}
	options := project.options
	options.Docker = o.Docker
	options.Docker.CLI.Dir = project.dir
	files, err := findFiles(options)
	if err != nil {
		return nil, err
	}
	pin.plan = &Plan{options: options, files: files}
	return pin, pin.prepare(ctx)
}

func (pin *PinPlan) prepare(ctx context.Context) error {
	p := pin.plan
	if err := p.readUserFiles(); err != nil {
		return err
	}
	p.options.InPlace = true // An override of weft migrate has no part in the edits.
	if err := p.readProject(ctx); err != nil {
		return err
	}
	if err := p.readEarlierJournal("pin"); err != nil {
		return err
	}
	if err := pin.checkServices(); err != nil {
		return err
	}
	if err := pin.planEdits(ctx); err != nil {
		return err
	}
	var services []string
	for _, a := range pin.addresses {
		services = append(services, a.Service)
	}
	p.noteRecreation(services)
	p.noteHooks(func(service string) bool { return slices.Contains(services, service) })
	p.planLostSidecars()
	if len(p.recreated) > 0 {
		p.notef("The earlier command has left %s without a network. Type afterwards: %s", strings.Join(p.recreated, ", "), p.recreateCommand())
	}
	return nil
}

// checkServices refuses replicas, and containers that the files do not describe.
func (pin *PinPlan) checkServices() error {
	p := pin.plan
	for _, a := range pin.addresses {
		switch count := len(p.containersOf(a.Service)); {
		case count > 1:
			return fmt.Errorf("service %s: its %d replicas cannot share one address; make each a service, or name only the other containers", a.Service, count)
		case count == 0 || pin.networkKey(a) == "":
			return fmt.Errorf("service %s: not on the network %s in the files of project %s; add it there, or name only the other containers",
				a.Service, a.Network, p.config.Name)
		}
	}
	for _, a := range pin.addresses {
		c := p.containersOf(a.Service)[0]
		origin := engine.ComposeProjectOf(c.Config.Labels)
		for _, file := range existingIn(origin.Dir, origin.Files) {
			if !slices.ContainsFunc(p.filesBefore(), func(known string) bool { return sameFile(known, file) }) {
				return fmt.Errorf("container %s was started with %s, unlike others of its project; name it in a command of its own", c.Name, file)
			}
		}
	}
	return nil
}

// networkKey returns the key by which a service names the network of an address, or "".
func (pin *PinPlan) networkKey(a ServiceAddress) string {
	c := pin.plan.config
	for _, key := range c.Services[a.Service].networks() {
		if c.networkName(key) == a.Network {
			return key
		}
	}
	return ""
}

// Describe returns the lines that the user reads before agreeing.
func (pin *PinPlan) Describe() []string {
	p := pin.plan
	return append(p.describeEdits(), p.notes...)
}

// Request returns the edits, and the project's containers with their order. They have no new endpoints yet.
func (pin *PinPlan) Request() (r move.Request) {
	p := pin.plan
	r.Subject, r.Edits = "project "+p.config.Name, p.userFileEdits()
	for _, c := range p.containers {
		r.Containers = append(r.Containers, move.Container{Container: c, Settings: p.orderOf(c)})
	}
	p.earlier.addTo(&r, p.options.Docker)
	return r
}
