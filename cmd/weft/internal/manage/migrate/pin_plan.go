package migrate

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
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
	Args      []string // Args are the arguments of weft that the user has typed.
	Sudo      string
	Superuser bool
	Docker    docker.Client
}

// PinPlan changes the fixed addresses of services. It checks and recreates them as a [Plan] does the whole project.
type PinPlan struct {
	plan      *Plan // its containers are only those to recreate
	addresses []ServiceAddress
	undo      bool
	rollback  []string // the content of each of the user's files after a rollback
}

// PinHooks are the steps that tell the plugin of a change.
type PinHooks struct {
	BeforeStop, BeforeStart []steps.Step
	BeforeRestore           []steps.Step // BeforeRestore undoes the others.
}

// Begin returns the steps that precede the stop, and registers the rollback of the later ones. If one of the former
// fails, the containers keep running, unless a killed command has changed them.
func (h PinHooks) Begin(rollback []steps.Step, resumed bool) []steps.Step {
	if resumed {
		return append([]steps.Step{onFailure(rollback...)}, h.BeforeStop...)
	}
	return slices.Concat([]steps.Step{onFailure(h.BeforeRestore...)}, h.BeforeStop, []steps.Step{onFailure(rollback...)})
}

// UnavailableError means that the files of a project are not on this host, or cannot be locked.
type UnavailableError struct{ error }

// NewPinPlan reads a project and its containers. It changes nothing, but locks the project until [PinPlan.Close].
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
	options.Docker, options.Sudo, options.Superuser, options.pinArgs = o.Docker, o.Sudo, o.Superuser, o.Args
	options.Docker.CLI.Dir = project.dir
	files, err := findFiles(options)
	if err != nil {
		return nil, err
	}
	pin.plan = &Plan{options: options, files: files}
	if err := pin.plan.lock(); err != nil {
		return nil, UnavailableError{err}
	}
	if err := pin.prepare(ctx); err != nil {
		pin.Close()
		return nil, err
	}
	return pin, nil
}

// Close releases the project's lock.
func (pin *PinPlan) Close() { pin.plan.Close() }

func (pin *PinPlan) prepare(ctx context.Context) error {
	p := pin.plan
	if err := p.readUserFiles(); err != nil {
		return err
	}
	if err := p.checkEncodings(); err != nil {
		return err
	}
	if err := p.readProject(ctx); err != nil {
		return err
	}
	pin.selectContainers()
	if err := p.readJournal(); err != nil {
		return err
	}
	if err := pin.checkServices(); err != nil {
		return err
	}
	if err := p.checkUnsetVariables(ctx); err != nil {
		return err
	}
	if err := pin.planEdits(ctx); err != nil {
		return err
	}
	if err := p.checkOthers(ctx); err != nil {
		return err
	}
	if err := p.checkContainers(ctx); err != nil {
		return err
	}
	if err := p.checkStartable(ctx); err != nil {
		return err
	}
	return p.checkUnappliedEdits(ctx)
}

// selectContainers limits the plan to the services with the addresses, and to those that share their namespaces.
func (pin *PinPlan) selectContainers() {
	p := pin.plan
	var services []string
	for _, a := range pin.addresses {
		services = append(services, a.Service)
	}
	for i := 0; i < len(services); i++ {
		for name, s := range p.config.Services {
			if slices.Contains(s.providers(), services[i]) && !slices.Contains(services, name) {
				services = append(services, name)
			}
		}
	}
	all := p.containers
	p.containers = nil
	for _, c := range all {
		if slices.Contains(services, c.Service) {
			p.containers = append(p.containers, c)
		} else {
			p.others = append(p.others, c)
		}
	}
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
	for _, c := range p.containers {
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
	return slices.Concat(p.describeEdits(), p.notes, p.describeContainers())
}

// Steps returns the steps that edit the files and recreate the services.
func (pin *PinPlan) Steps(hooks PinHooks) []steps.Step {
	p := pin.plan
	var edit, restore []steps.Step
	for i, f := range p.userFiles {
		if f.changes() {
			edit = append(edit, replaceText("# edit ", f.path, f.text, f.planned))
		}
		if pin.rollback[i] != f.planned {
			restore = append(restore, replaceText("# restore ", f.path, f.planned, pin.rollback[i]))
		}
	}
	c := p.compose.withFiles(p.filesBefore())
	stop := p.withProfiles(c).with("stop").with(sortedKeys(replicas(p.containers))...).step()
	recreate := []steps.Step{stop, p.recreate(c), steps.Check(p.options.Docker.Sync), steps.Check(p.checkVolumes)}
	rollback := slices.Concat(restore, recreate, hooks.BeforeRestore, p.start(c))
	begin := slices.Concat([]steps.Step{onFailure(restore...)}, edit, hooks.Begin(rollback, p.resumed != nil))
	return p.withJournal(nil, slices.Concat(begin, recreate, hooks.BeforeStart, p.start(c)))
}

// Unfinished reports whether a rollback has left services down.
func (pin *PinPlan) Unfinished(context.Context) bool { return exists(pin.plan.journalPath()) }
