//go:build e2e

package guarantees

import (
	"net/netip"
	"time"
)

// runner plays a history of one host.
type runner struct {
	*judge
	way    Way
	site   *site
	engine engine
	docker *dockerEngine // nil unless the engine is real
	quick  *quickEngine  // nil if it is

	model      *model
	addresses  promisedAddresses
	addresses6 promisedAddresses
	ulaCard    string // the name of the card when the network of addresses6 was created
	ports      addedPorts
	states     map[string]containerState // the running containers after the last event

	runs                map[string]*lanRun     // the last one of each name
	clients             map[string]*dhcpClient // by name
	abandoned           map[netip.Addr]bool    // the leases that weft could not release
	reported            map[netip.Addr]bool    // the addresses for which this plugin process has just shown a conflict
	refusedLately       map[string]bool        // the names whose last start has failed, perhaps after a probe that still counts
	skipped             time.Duration          // how far the clocks are ahead
	silentAt, silent6At time.Time              // when DHCP and DHCPv6 last may have got no answer
	routerLogRead       int                    // the length of the router's log after the last event

	// These describe the present event.
	stepBegan                   time.Time
	leasesBefore                leaseTable
	cardWasLate, cardWasMissing bool
}

func newRunner(j *judge, way Way) *runner {
	r := &runner{
		judge: j, way: way, site: newSite(j.t), model: newModel(), ports: addedPorts{},
		addresses: promisedAddresses{}, addresses6: promisedAddresses{}, runs: map[string]*lanRun{}, clients: map[string]*dhcpClient{},
		abandoned: map[netip.Addr]bool{}, reported: map[netip.Addr]bool{}, refusedLately: map[string]bool{},
	}
	switch way {
	case Docker:
		r.docker = newDockerEngine(j.t, r.site.lan)
		for key, value := range composeLabels {
			r.docker.labels = append(r.docker.labels, "--label", key+"="+value)
		}
		r.engine = r.docker
	case Pinned:
		r.docker = newDockerEngine(j.t, r.site.lan)
		r.engine = &olderEngine{dockerEngine: r.docker, pins: r.addresses}
	default:
		r.quick = newQuickEngine(j.t, r.site.lan, hostName, hostPrefix)
		r.engine = r.quick
	}
	r.configureHost()
	return r
}

func (r *runner) possible(e Event) bool { return r.model.possible(e) && r.canPlay(e) }

// followsRuns reports whether the starts on a network are judged as a [lanRun], which needs container names.
func (r *runner) followsRuns(network string) bool {
	return r.way != Pinned && catalog[network].segment == homeLAN
}

func (r *runner) configureHost() { r.site.configure(r.engine.host(), r.model) }

// step plays an event and checks the guarantees.
func (r *runner) step(e Event) error {
	r.beginStep(e)
	if err := r.play(e); err != nil {
		return err
	}
	if err := r.checkContainers(); err != nil {
		return err
	}
	if r.way == Pinned {
		return r.checkPaths()
	}
	checks := []func() error{r.checkConflicts, r.checkBindings, r.checkLeases, r.checkRouterIsNotFlooded, r.checkSecondCard, r.checkPaths}
	for _, check := range checks {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

func (r *runner) beginStep(e Event) {
	r.addresses.before(r.model, e)
	r.addresses6.before(r.model, e)
	r.ageLeases()
	r.stepBegan = r.now()
	r.leasesBefore = r.site.router.leases()
	r.cardWasLate = false
	r.cardWasMissing = false
	for _, c := range r.clients {
		c.heldAtShutdown = false
	}
	if r.model.losesRecords(e) {
		clear(r.clients)
		for ip := range r.leasesBefore {
			r.abandoned[ip] = true
		}
	}
}

// record adds an event that has happened to the model.
func (r *runner) record(e Event) {
	r.model.apply(e)
	r.ports.after(r.model, e)
	r.followRuns(e)
}

func (r *runner) finish() {
	if r.model.vlanMissing {
		r.site.addVLAN(r.engine.host())
	}
	if r.docker != nil {
		r.docker.e.RemoveAll(r.t) // It checks that no address has leaked, and that nothing is left to repair.
	}
}
