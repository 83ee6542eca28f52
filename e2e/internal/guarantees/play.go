//go:build e2e

package guarantees

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// play makes an event happen, and records it unless weft has refused it for a reason that the guarantees excuse.
func (r *runner) play(e Event) error {
	switch e.Kind {
	case up:
		return r.createNetwork(e)
	case run, start, recreate:
		return r.startContainer(e)
	case oneOff:
		return r.runOneOff(attachment{r.nextGeneratedName(), e.Network})
	case job:
		r.oneOffs++
		return r.runOneOff(attachment{fmt.Sprintf("job-%d", r.oneOffs), e.Network})
	case reserve:
		return r.reserve(e)
	case forget:
		return r.forget(e)
	case releaseRemoved:
		return r.releaseRemoved()
	case declareStatic:
		r.record(e)
		return r.addressCommand("static", staticRange.String())
	case timePasses:
		r.record(e)
		return r.passTime(durations[e.Option])
	case dateBack, dateForward:
		r.record(e)
		r.stepDate(e)
		return nil
	case leaseTaken:
		r.record(e)
		r.leaseToPhone(r.lastRun(e.Container).ip)
		return r.passTime(durations[hours])
	case routerReset, routerReplaced, routerMoved, routerReserves, routerFull, prefixChanges, phoneJoins, phoneSleeps, printerTakes, devicesLeave:
		r.record(e)
		r.playNeighbors(e)
		return nil
	case oldHostReturns:
		r.record(e)
		return r.playOldHost(e)
	case pin:
		return r.pin(e)
	case unpin:
		return r.unpin(e)
	case connect:
		return r.connect(e)
	case dockerRestarted, dockerKilled, reboot, powerCut:
		return r.restart(e)
	case policySet, publish, unpublish:
		if err := r.runCommand(e); err != nil {
			return violationf(commandsWork, "%v", err)
		}
	default:
		r.playUnrefusable(e)
	}
	r.record(e)
	return nil
}

func (r *runner) playUnrefusable(e Event) {
	switch e.Kind {
	case down:
		for _, name := range r.model.membersOf(e.Network) {
			r.engine.remove(name)
		}
		if e.Option == whileKilled {
			r.quick.removeNetworkUnnoticed(e.Network)
		} else {
			r.engine.removeNetwork(e.Network)
		}
	case stop:
		r.engine.stop(e.Container)
	case remove:
		r.engine.remove(e.Container)
	case disconnect:
		r.engine.disconnect(e.Container, e.Network)
	case pluginKilled:
		r.engine.killPlugin()
	case pluginSet:
		r.engine.setPlugin()
	case pluginReinstalled:
		r.engine.reinstallPlugin()
	case routerOff:
		r.site.router.stop()
	case routerOn:
		r.site.router.start(r.model)
	case rename:
		r.engine.rename(e.Container, otherName(e.Container))
	case lastRelease:
		r.engine.installLastRelease()
	case upgrade:
		r.engine.upgradePlugin()
	case cableOut:
		setCable(r.t, r.site.lan, hostName, "down")
	case cableIn:
		setCable(r.t, r.site.lan, hostName, "up")
		r.site.awaitCarrier(r.engine.host(), r.model.card)
	case vlanMissing:
		r.site.removeVLAN(r.engine.host())
	case vlanBack:
		r.site.addVLAN(r.engine.host())
	case cardRenamed:
		r.site.renameCard(r.engine.host(), r.model, otherCardName(r.model.card))
	default:
		r.t.Fatalf("%s: unknown event", e)
	}
}

func (r *runner) connect(e Event) error {
	err := r.engine.connect(e.Container, e.Network)
	if err == nil {
		r.record(e)
	} else {
		r.undoRefusedConnect(e)
	}
	return r.judgeJoin(err, e.Container, e.Network)
}

// undoRefusedConnect stops a container. Docker leaves the refused network in its settings, would connect it at the next
// start, and takes it out only while the container is stopped.
func (r *runner) undoRefusedConnect(e Event) {
	r.engine.stop(e.Container)
	r.record(Event{Kind: stop, Container: e.Container})
	if _, listed := r.engine.inspect(e.Container).addresses[e.Network]; listed {
		r.engine.disconnect(e.Container, e.Network)
	}
}

func portMapping(hostPort uint16) string { return fmt.Sprintf("%d:%d/udp", hostPort, publicPort) }

func (r *runner) runCommand(e Event) error {
	if e.Option == policyForget {
		return r.engine.weft("", "policy", "forget", "--yes", e.Network)
	}
	if e.Kind == policySet {
		return r.engine.weft("policy="+e.Option+"\n", "policy", "set", e.Network, "-")
	}
	err := r.engine.weft("", string(e.Kind), e.Container, portMapping(addedPort(e.Container)))
	if e.Kind == unpublish && r.ports[e.Container].promisedOn == "" {
		return nil // The port may have ended with its network. In any case, it has to be closed now.
	}
	return err
}

func (r *runner) createNetwork(e Event) error {
	s := catalog[e.Network]
	if s.hostFirewall && !r.model.firewall {
		r.site.loadFirewall(r.engine.host())
	}
	if s.ipv6 != withoutIPv6 && !r.model.hasIPv6 {
		r.model.hasIPv6 = true
		r.site.router.setAddresses(r.model)
		r.site.router.reconfigure(r.model)
	}
	if s.ipv6 == fromULA && r.ulaCard != r.model.card { // The host has no address there that identifies the LAN.
		r.ulaCard = r.model.card
		clear(r.addresses6)
	}
	if _, stored := r.model.namedClosed[e.Network]; s.named && !stored {
		if err := r.engine.weft("policy=open\n", "policy", "set", "--create", e.Network, "-"); err != nil {
			return violationf(commandsWork, "%v", err)
		}
	}
	err := r.engine.createNetwork(configOf(e.Network, r.model))
	switch {
	case err == nil:
		r.record(e)
	case s.dhcp && (!r.model.routerAnswers() || r.model.routerFull):
		r.excused++
	default:
		return violationf(commandsWork, "%v", err)
	}
	return nil
}

func (r *runner) startContainer(e Event) error {
	r.record(e)
	c := r.model.containers[e.Container]
	if e.Kind == run && c.chosenIP {
		c.ip = r.addressFor(e)
	}
	if e.Kind == recreate {
		r.engine.remove(e.Container)
	}
	var err error
	if e.Kind == start {
		err = r.engine.start(e.Container)
	} else {
		err = r.engine.run(e.Container, c.containerConfig)
	}
	if r.needsSecondTry(e.Container, err) {
		r.noteFirstTry(e.Container, err)
		err = r.engine.start(e.Container)
	}
	c.running = err == nil
	c.refused = err != nil
	return r.judgeJoin(err, e.Container, c.networks...)
}

// judgeRefusal returns a violation unless an exception applies to one of the networks.
func (r *runner) judgeRefusal(refusal error, name string, networks ...string) error {
	excuses := func(network string) bool {
		s := catalog[network]
		if s.segment == guestVLAN {
			return r.model.vlanMissing
		}
		at := attachment{name, network}
		if r.followsRuns(network) {
			defer r.noteRefusal(at)
			return r.excusesLANRefusal(at, refusal)
		}
		fallsBack := s.fallback && !r.model.pinned[at]
		return s.dhcp && !fallsBack && !r.model.routerAnswers() && !r.addresses.hasLease(at)
	}
	if !slices.ContainsFunc(networks, excuses) {
		return violationf(containersRun, "%s is refused: %v", name, refusal)
	}
	r.excused++
	return nil
}

func (r *runner) runOneOff(at attachment) error {
	name := at.container
	if err := r.engine.run(name, onNetwork(at.network)); err != nil {
		r.engine.remove(name)
		return r.judgeJoin(err, name, at.network)
	}
	state := r.engine.inspect(name)
	if r.followsRuns(at.network) {
		defer r.engine.remove(name)
		return r.checkBriefRun(at, state)
	}
	r.engine.remove(name)
	ip := state.addresses[at.network]
	if err := r.checkUnique(at, ip); err != nil {
		return err
	}
	if err := r.addresses.checkNotPromisedToOthers(at, ip); err != nil {
		return err
	}
	return r.eventually(func() error {
		if _, leased := r.site.router.leases()[ip]; leased {
			return violationf(addressReturns, "the router still has a lease for %s, which the one-off container had", ip)
		}
		return nil
	})
}

// restart restarts the engine or the host, and checks that the containers come back.
func (r *runner) restart(e Event) error {
	r.record(e)
	if e.Kind == dockerRestarted || e.Kind == dockerKilled {
		r.engine.restart(e.Kind == dockerRestarted)
		return r.checkCameBack()
	}
	late := e.Option == routerLate || e.Option == longOutage
	r.site.lan.Card = r.model.card
	r.silentAt = time.Time{} // The next plugin process does not know that the router was silent.
	var cardInTime func() bool
	var putCardBack func() error
	r.engine.boot(e.Kind == reboot, func() {
		if late {
			r.site.router.stop()
			r.model.routerOff = true
		}
		r.configureHost()
		switch e.Option {
		case longOutage:
			r.skipTime(durations[longOutage])
			r.stepBegan = r.now()
		case cardLate:
			cardInTime = r.delayCard()
		case cardMissing:
			putCardBack = r.site.hideCard(r.engine.host(), r.model)
		}
	})
	r.cardWasLate = e.Option == cardLate
	r.cardWasMissing = e.Option == cardMissing || r.cardWasLate && !cardInTime()
	r.ageLeases()
	if err := r.checkCameBack(); err != nil {
		return err
	}
	if late {
		r.ageLeases()
		return r.play(Event{Kind: routerOn})
	}
	if putCardBack != nil {
		if err := putCardBack(); err != nil {
			return err
		}
		r.site.awaitCarrier(r.engine.host(), r.model.card)
	}
	return nil
}

func (r *runner) checkCameBack() error {
	failures := map[string]error{}
	for _, name := range r.model.containersThat(func(c *container) bool { return c.running || c.refused }) {
		c, state := r.model.containers[name], r.engine.inspect(name)
		if c.running && !state.running {
			failures[name] = errors.New(state.failure)
		}
		if state.running && c.isOnSegment(homeLAN) && r.cardWasMissing && !r.cardWasLate {
			return violationf(closedStaysClosed, "%s has started on another card than its network's", name)
		}
		c.running = state.running
		c.refused = !state.running
	}
	if err := r.checkContainers(); err != nil {
		return err
	}
	for name, failure := range failures {
		if r.changesMAC(name) && r.needsSecondTry(name, failure) { // Its starts since the change had no lease.
			r.noteRefusal(attachment{name, r.lastRun(name).network})
			r.excused++
			continue
		}
		if err := r.judgeRefusal(failure, name, r.model.containers[name].networks...); err != nil {
			return err
		}
		if err := r.checkDoctorNames(name); err != nil {
			return err
		}
	}
	return nil
}

// checkDoctorNames checks that weft doctor has the command that starts a container. That needs a real engine.
func (r *runner) checkDoctorNames(name string) error {
	if r.docker == nil {
		return nil
	}
	report := r.docker.doctor()
	for line := range strings.Lines(report) {
		if strings.Contains(line, "docker start") && strings.Contains(line, " "+name) {
			return nil
		}
	}
	return violationf(containersRun, "%s stays down, and weft doctor does not say how to start it:\n%s", name, report)
}
