package move

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/portreader"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/internal/engine"
)

// member is a container whose endpoints change, or one that shares the network namespace of another member.
type member struct {
	ID, Name string
	Running  bool
	// Endpoints has its endpoints on the move's networks as they were before, by the network's name.
	Endpoints map[string]engine.Endpoint `json:",omitempty"`
	Settings
	// Recreate is the command with which Compose would create the container again, if it has one.
	Recreate string `json:",omitempty"`
}

// Settings is what a plan has decided about a container.
type Settings struct {
	// Wanted has the endpoints that the container gets, where they differ from its own, by the network's name.
	Wanted map[string]engine.Endpoint `json:",omitempty"`
	// Stage orders containers that depend on each other. One with a higher number stops earlier, and starts later.
	Stage int `json:",omitempty"`
	// Awaits has the IDs of the containers whose health checks must have a result before this one starts.
	Awaits []string `json:",omitempty"`
}

func (m member) networks() []string { return slices.Sorted(maps.Keys(m.Endpoints)) }

// listAgain returns all containers of the host, with the details of the members. Of the others, only the new ones and
// those that pass a filter are newer than the plan.
func (p *Plan) listAgain(ctx context.Context, filters ...engine.Filter) ([]engine.Container, error) {
	listed, err := p.options.Docker.ListAgain(ctx, p.listing, append(filters, p.memberFilters()...)...)
	if err != nil {
		return nil, err
	}
	return p.inspectMembers(ctx, listed)
}

// listStates is like listAgain, but also tells which of the others exist and run now.
func (p *Plan) listStates(ctx context.Context) ([]engine.Container, error) {
	listed, err := p.options.Docker.ListStates(ctx, p.listing, p.memberFilters()...)
	if err != nil {
		return nil, err
	}
	return p.inspectMembers(ctx, listed)
}

// memberFilters returns the filters for the containers on the networks, and for the members that may be on none.
func (p *Plan) memberFilters() (filters []engine.Filter) {
	if len(p.move.Networks) > 0 {
		filters = append(filters, engine.Filter{"network": p.move.networkNames()})
	}
	if p.move.Task != nil && p.HasContainers() {
		filters = append(filters, engine.Named(namesOf(p.move.Members)))
	}
	return filters
}

// inspectMembers adds the details of the members to a list.
func (p *Plan) inspectMembers(ctx context.Context, listed []engine.Container) ([]engine.Container, error) {
	isMember := map[string]bool{}
	for _, c := range p.move.selectMembers(listed) {
		isMember[c.ID] = true
	}
	return p.options.Docker.InspectListed(ctx, listed, func(c engine.Container) bool { return isMember[c.ID] })
}

// readMembers adds the networks' containers to the move, and takes out those that were removed since an earlier run.
func (p *Plan) readMembers(ctx context.Context) (err error) {
	if p.listing, err = p.options.Docker.List(ctx, nil); err != nil {
		return err
	}
	all, err := p.inspectMembers(ctx, p.listing.Containers)
	if err != nil {
		return err
	}
	all, err = p.options.Docker.InspectListed(ctx, all, portreader.IsCandidate)
	if err != nil {
		return err
	}
	p.containers = p.move.selectMembers(all)
	complete, err := p.options.Docker.ReadFixedMACs(ctx, p.containers)
	if err != nil {
		return err
	}
	if !complete {
		p.notef("Warning: Docker's files could not be read. A fixed MAC address stays only on a container's first network.")
	}
	readers := portreader.Find(all)
	for _, c := range p.containers {
		if err := p.move.checkContainer(c); err != nil {
			return err
		}
		p.options.Services = append(p.options.Services, compare.ServiceOf(c, readers))
	}
	if err := p.checkRestart(ctx, all); err != nil {
		return err
	}
	p.setMembers(p.containers)
	p.options.Filter = engine.Named(namesOf(p.move.Members))
	p.options.Networks = p.move.networkNames()
	p.options.Rules = hostrules.Read(ctx, p.options.Superuser)
	return p.checkFixedMACs(ctx)
}

// followMembers reads the containers again during the run. Other programs may remove, create or start them at any time.
func (p *Plan) followMembers(ctx context.Context) error { return p.follow(ctx) }

// follow is followMembers that also reads the other containers which pass a filter.
func (p *Plan) follow(ctx context.Context, filters ...engine.Filter) error {
	ctx = context.WithoutCancel(ctx)
	all, err := p.listAgain(ctx, filters...)
	if err != nil {
		return err
	}
	p.listed = all
	list := p.move.selectMembers(all)
	isNew := func(c engine.Container) bool { return p.move.indexOf(c) < 0 }
	if slices.ContainsFunc(list, isNew) {
		if _, err := p.options.Docker.ReadFixedMACs(ctx, list); err != nil {
			return err
		}
	}
	before := p.move.Members
	p.setMembers(list)
	p.move.Probes = slices.DeleteFunc(p.move.Probes, p.move.isObsolete)
	isSame := func(a, b member) bool { return a.ID == b.ID && a.Name == b.Name && a.Running == b.Running }
	if slices.EqualFunc(before, p.move.Members, isSame) {
		return nil
	}
	return p.saveJournal()
}

// setMembers makes the containers the move's members, and notes those that ran and will not run again.
func (p *Plan) setMembers(containers []engine.Container) {
	var members []member
	running := map[string]bool{}
	for _, c := range containers {
		m := p.move.memberOf(c)
		if _, seen := p.lastSeen[c.ID]; !seen && m.Recreate == "" && c.Project.Name != "" {
			m.Recreate = p.options.UpCommand(c)
		}
		members = append(members, m)
		running[m.ID] = m.Running
		p.lastSeen[m.ID] = c
	}
	for _, m := range p.move.Members {
		listed := slices.ContainsFunc(p.move.Ended, func(e member) bool { return e.ID == m.ID })
		if m.Running && !running[m.ID] && !listed && !p.lastSeen[m.ID].HostConfig.AutoRemove {
			p.move.Ended = append(p.move.Ended, member{ID: m.ID, Name: m.Name, Recreate: m.Recreate})
		}
	}
	p.move.Members = members
}

// hasMember reports whether a container is a member that has not been removed.
func (j journal) hasMember(id string) bool {
	return j.indexOf(engine.Container{ID: id}) >= 0
}

// hasFinished reports whether a container has run since the stop, and has ended with success, as a job does. A server
// ends like that too, at a shutdown of the host. So one that had a health check or a port is never taken for a job.
func (j journal) hasFinished(c engine.Container) bool {
	showsServer := func(probe compare.Probe) bool {
		return probe.Replica == c.Name && (probe.Healthy || probe.Port.IsValid())
	}
	succeeded := c.State.Status == "exited" && c.State.ExitCode == 0
	return succeeded && j.hasStartedAgain(c) && !slices.ContainsFunc(j.Probes, showsServer)
}

func (j journal) hasStartedAgain(c engine.Container) bool {
	return !j.Stopped.IsZero() && c.State.StartedAt.After(j.Stopped)
}

func (j journal) indexOf(c engine.Container) int {
	return slices.IndexFunc(j.Members, func(m member) bool { return m.ID == c.ID })
}

// memberOf describes a container. The journal's endpoints count, because Docker can drop one when a start fails.
//
// Upstream: Docker 29.0.0, 29.7.2 (not 28.5.2): daemon/container_operations.go, connectToNetwork.
func (j journal) memberOf(c engine.Container) member {
	if i := j.indexOf(c); i >= 0 {
		m := j.Members[i]
		m.Name = c.Name
		m.Running = c.State.Running || m.Running && !j.hasFinished(c)
		return m
	}
	m := member{ID: c.ID, Name: c.Name, Running: c.State.Running, Endpoints: map[string]engine.Endpoint{}}
	for _, r := range j.Networks {
		if c.AttachedTo(r.name()) {
			m.Endpoints[r.name()] = c.Endpoint(r.name())
		}
	}
	return m
}

// selectMembers returns the containers that the move concerns, in the order in which they start.
func (j journal) selectMembers(all []engine.Container) (list []engine.Container) {
	for _, c := range all {
		beingRemoved := c.State.Status == "dead" || c.State.Status == "removing"
		if !beingRemoved && (len(j.memberOf(c).Endpoints) > 0 || j.namedByID(c) != "") {
			list = append(list, c)
		}
	}
	slices.SortStableFunc(list, j.compareStarts)
	for i := 0; i < len(list); i++ { // The list grows, since a namespace can be shared in a chain.
		for _, c := range all {
			if c.SharesNetworkOf(list[i]) && len(c.Endpoints) == 0 {
				list = append(list, c)
			}
		}
	}
	return list
}

// checkUnchanged makes sure that the plan still holds after the user has read it.
func (p *Plan) checkUnchanged(ctx context.Context) error {
	all, err := p.listStates(ctx)
	if err != nil {
		return err
	}
	p.listed = all
	describe := func(list []engine.Container) map[string]string {
		states := map[string]string{}
		for _, c := range list {
			missing := slices.DeleteFunc(p.move.networkNames(), c.AttachedTo)
			states[c.ID] = fmt.Sprint(c.Name, c.State.Running, c.State.Paused, missing)
		}
		return states
	}
	now := p.move.selectMembers(all)
	if !maps.Equal(describe(p.containers), describe(now)) {
		return fmt.Errorf("the containers of the %s have changed meanwhile, so nothing was done; repeat this command", p.move.subject())
	}
	p.setMembers(now)
	return nil
}

// running returns the names of the members that run after the move.
func (j journal) running() []string {
	return namesOf(j.membersWhere(func(m member) bool { return m.Running }))
}

func (j journal) membersWhere(matches func(member) bool) (list []member) {
	for _, m := range j.Members {
		if matches(m) {
			list = append(list, m)
		}
	}
	return list
}

func namesOf(members []member) (names []string) {
	for _, m := range members {
		names = append(names, m.Name)
	}
	return names
}
