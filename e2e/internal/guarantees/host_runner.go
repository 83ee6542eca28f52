//go:build e2e

package guarantees

// runner plays a history of one host.
type runner struct {
	*judge
	way    Way
	site   *site
	engine engine
	docker *dockerEngine // nil unless the engine is real

	model     *model
	addresses promisedAddresses
	ports     addedPorts
	states    map[string]containerState // the running containers after the last event
}

func newRunner(j *judge, way Way) *runner {
	r := &runner{judge: j, way: way, site: newSite(j.t), model: newModel(), addresses: promisedAddresses{}, ports: addedPorts{}}
	switch way {
	case Docker:
		r.docker = newDockerEngine(j.t, r.site.lan)
		r.engine = r.docker
	case Pinned:
		r.docker = newDockerEngine(j.t, r.site.lan)
		r.engine = &olderEngine{dockerEngine: r.docker, pins: r.addresses}
	default:
		r.engine = newQuickEngine(j.t, r.site.lan, hostName, hostPrefix)
	}
	r.configureHost()
	return r
}

func (r *runner) possible(e Event) bool { return r.model.possible(e) }

func (r *runner) configureHost() { r.site.configure(r.engine.host(), r.model) }

// step plays an event and checks the guarantees.
func (r *runner) step(e Event) error {
	r.addresses.before(r.model, e)
	if err := r.play(e); err != nil {
		return err
	}
	if err := r.checkContainers(); err != nil {
		return err
	}
	return r.checkPaths()
}

// record adds an event that has happened to the model.
func (r *runner) record(e Event) {
	r.model.apply(e)
	r.ports.after(r.model, e)
}

func (r *runner) finish() {
	if r.model.vlanMissing {
		r.site.addVLAN(r.engine.host())
	}
	if r.docker != nil {
		r.docker.e.RemoveAll(r.t) // It checks that no address has leaked, and that nothing is left to repair.
	}
}
