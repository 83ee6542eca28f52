//go:build e2e

package guarantees

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
)

// lanRun is the time from a container's start on the LAN to its stop.
type lanRun struct {
	attachment
	address
	ip6          netip.Addr
	began, ended time.Time
	active       bool
	fixed        bool // it has --ip or a reservation in weft
	unplugged    bool // it began without a carrier, so that no probe or announcement was heard
	// watched says that one plugin process has seen all since the start, with a carrier, and has reported no conflict.
	watched bool
	// reservedForOther says that the router has overruled a reservation at the start, so that the name was not bound.
	reservedForOther bool

	leased      bool // its address is the router's to give
	confirmed   bool // the present router has granted it
	awaitsLease bool // it began without a server, and none has been seen to answer since
	leased6     bool // the present router has granted its IPv6 address
}

// lastRun returns a name's present or last run, which is empty if there was none.
func (r *runner) lastRun(name string) *lanRun { return cmp.Or(r.runs[name], &lanRun{}) }

func (r *runner) activeRuns() []*lanRun {
	var list []*lanRun
	for _, name := range containerNames {
		if last := r.lastRun(name); last.active {
			list = append(list, last)
		}
	}
	return list
}

// userOf returns the running container that has an address, or "".
func (r *runner) userOf(ip netip.Addr) string {
	for _, active := range r.activeRuns() {
		if active.ip == ip || active.ip6 == ip {
			return active.container
		}
	}
	return ""
}

// followRuns ends the runs that an event ends. The model already contains it.
func (r *runner) followRuns(e Event) {
	restarts := slices.Contains([]Kind{dockerRestarted, dockerKilled, reboot, powerCut}, e.Kind)
	interrupts := slices.Contains([]Kind{pluginKilled, pluginSet, pluginReinstalled, upgrade, cableOut}, e.Kind)
	if restarts || interrupts || e.Kind == timePasses || e.Kind == cardRenamed || e.Kind == printerTakes {
		clear(r.reported)
	}
	for name, last := range r.runs {
		last.watched = last.watched && !restarts && !interrupts
		c := r.model.containers[name]
		recreated := e.Kind == recreate && e.Container == name
		if last.active && (restarts || recreated || c == nil || !c.running || !c.isOn(last.network)) {
			r.endRun(last, restarts)
		}
		if restarts && last.leased && r.now().Sub(last.ended) < shutdownTime+timeMargin {
			r.client(name).outlivesExpiry = true
		}
	}
	if c := r.model.containers[unnamed]; c == nil || !c.isOn(r.lastRun(unnamed).network) { // The next one is another container.
		client := r.client(unnamed)
		client.giveWay(false)
		client.mac = ""
		client.clientID = ""
	}
}

func (r *runner) endRun(ended *lanRun, withEngine bool) {
	ended.active = false
	ended.ended = r.now()
	if ended.leased {
		r.leaseFallsIdle(ended, withEngine)
	}
	for _, ip := range ended.addresses() {
		r.site.laptop.cacheWrongMAC(ip)
	}
}

// addresses returns those that weft has assigned for the LAN to reach.
func (l *lanRun) addresses() []netip.Addr {
	if !l.ip6.IsValid() || placeholders.Contains(l.ip6) {
		return []netip.Addr{l.ip}
	}
	return []netip.Addr{l.ip, l.ip6}
}

// beginRun checks a container that has just started on the LAN.
func (r *runner) beginRun(at attachment, got address, state containerState) error {
	m, previous := r.model, r.lastRun(at.container)
	fixed := m.fixedAddress(at)
	started := &lanRun{
		attachment: at, address: got, ip6: state.addresses6[at.network], began: r.stepBegan,
		active: true, fixed: fixed.IsValid(), unplugged: m.cableOut || r.cardWasLate, watched: true,
		reservedForOther: m.networks[at.network].reservesForOther(at.container, got.ip),
	}
	for _, ip := range started.addresses() {
		if other := r.userOf(ip); other != "" {
			return violationf(addressIsUnique, "%s and %s both have %s", at.container, other, ip)
		}
	}
	r.runs[at.container] = started
	delete(r.refusedLately, at.container)
	if mac := m.chosenMACOf(at.container); started.fixed && got.ip != fixed || mac != "" && got.mac != mac {
		return violationf(ownerDecides, "%s has %s, but was given %s", at.container, got, address{fixed, mac})
	}
	if m.reservedForOther(at, got.ip) && (started.fixed || !catalog[at.network].dhcp) {
		return violationf(ownerDecides, "%s has %s, which is reserved for another name", at.container, got.ip)
	}
	checkAddress := r.checkRangeStart
	if catalog[at.network].dhcp {
		checkAddress = r.checkLeasedStart
	}
	if err := r.checkProbe(started, previous); err != nil {
		return err
	}
	if err := r.checkIPv6Start(started, previous); err != nil {
		return err
	}
	if err := checkAddress(started); err != nil {
		return err
	}
	if err := r.checkGateway(started, state); err != nil {
		return err
	}
	return r.checkAnnounced(started)
}

// checkBriefRun checks a container that is removed at once.
func (r *runner) checkBriefRun(at attachment, state containerState) error {
	got, err := r.addressOf(at, state)
	if err != nil {
		return err
	}
	if err := r.beginRun(at, got, state); err != nil {
		return err
	}
	r.ageLeases()
	r.endRun(r.lastRun(at.container), false)
	return nil
}

// checkRangeStart checks an address that weft has assigned without the router.
func (r *runner) checkRangeStart(started *lanRun) error {
	if started.fixed || staticRange.Contains(started.ip) { // Such an address does not outlive its network.
		r.addresses.displace(started.attachment, started.ip)
		return nil
	}
	return r.observeBesideDevices(r.addresses, started, started.address)
}

// observeBesideDevices compares an address with its promise, unless a device has taken the promised one. The new
// address is then promised instead.
func (r *runner) observeBesideDevices(promises promisedAddresses, started *lanRun, got address) error {
	if !slices.Contains(containerNames, started.container) {
		return promises.checkNotPromisedToOthers(started.attachment, got.ip)
	}
	promise := promises[started.attachment]
	if promise != nil && promise.ip == r.site.printer.ip {
		delete(promises, started.attachment)
	}
	if chosen := chosenMAC(started.container); promise != nil && (promise.mac == chosen || got.mac == chosen) {
		promise.mac = got.mac
	}
	return promises.observe(r.model, started.attachment, got)
}

// checkGateway checks that a start has taken today's router, or the gateway that the user chose.
func (r *runner) checkGateway(started *lanRun, state containerState) error {
	n := r.model.networks[started.network]
	if len(state.addresses) > 1 || n.followsRouter() && started.unplugged {
		return nil
	}
	want := n.createdIn.routerAddress
	if n.followsRouter() {
		want = r.model.routerAddress
	}
	var routes []netlink.Route
	var err error
	inNamespace(r.t, state.namespace, func() { routes, err = netlink.RouteGet(net.IPv4(203, 0, 113, 1)) })
	if err != nil {
		return violationf(routerIsFollowed, "%s has no default route: %v", started.container, err)
	}
	if got := routes[0].Gw.String(); got != want {
		return violationf(routerIsFollowed, "%s has the gateway %s instead of %s", started.container, got, want)
	}
	return nil
}

// checkAnnounced checks that a neighbor learns the container's MAC address without asking.
func (r *runner) checkAnnounced(started *lanRun) error {
	if started.unplugged {
		return nil
	}
	return r.eventually(func() error {
		for _, ip := range started.addresses() {
			if mac := r.site.laptop.cachedMAC(ip); mac != "" && mac != started.mac && r.site.deviceAt(ip) == nil {
				return violationf(containersReached, "a laptop still has %s for %s, which %s has with %s", mac, ip, started.container, started.mac)
			}
		}
		return nil
	})
}
