//go:build e2e

package guarantees

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// play makes an event happen, and records it unless weft has refused it for a reason that the guarantees excuse.
func (r *runner) play(e Event) error {
	switch e.Kind {
	case up:
		return r.createNetwork(e)
	case run, start, recreate:
		return r.startContainer(e)
	case oneOff:
		return r.runOneOff(e.Network)
	case pin:
		return r.pin(e)
	case unpin:
		return r.unpin(e)
	case connect:
		if err := r.engine.connect(e.Container, e.Network); err != nil {
			r.undoRefusedConnect(e)
			return r.judgeRefusal(err, e.Container, e.Network)
		}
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
		r.engine.removeNetwork(e.Network)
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
		r.site.dhcp.Stop()
	case routerOn:
		r.site.dhcp.Start(r.t)
	case routerReset:
		r.site.resetRouter()
	case cableOut:
		setCable(r.t, r.site.lan, hostName, "down")
	case cableIn:
		setCable(r.t, r.site.lan, hostName, "up")
	case vlanMissing:
		r.site.removeVLAN(r.engine.host())
	case vlanBack:
		r.site.addVLAN(r.engine.host())
	case cardRenamed:
		r.site.renameCard(r.engine.host(), otherCardName(r.model.card))
	default:
		r.t.Fatalf("%s: unknown event", e)
	}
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
	err := r.engine.createNetwork(configOf(e.Network, r.model.card))
	switch {
	case err == nil:
		r.record(e)
	case s.dhcp && !r.model.routerAnswers():
		r.excused++
	default:
		return violationf(commandsWork, "%v", err)
	}
	return nil
}

func (r *runner) startContainer(e Event) error {
	r.record(e)
	c := r.model.containers[e.Container]
	if e.Kind == recreate {
		r.engine.remove(e.Container)
	}
	var err error
	if e.Kind == start {
		err = r.engine.start(e.Container)
	} else {
		err = r.engine.run(e.Container, c.networks, c.givenPort)
	}
	c.running = err == nil
	c.refused = err != nil
	if err != nil {
		return r.judgeRefusal(err, e.Container, c.networks...)
	}
	return nil
}

// judgeRefusal returns a violation unless one of the networks lacks its parent, or needs a router that does not answer.
func (r *runner) judgeRefusal(refusal error, name string, networks ...string) error {
	excuses := func(network string) bool {
		s := catalog[network]
		if s.segment == guestVLAN {
			return r.model.vlanMissing
		}
		at := attachment{name, network}
		fallsBack := s.fallback && !r.model.pinned[at]
		return s.dhcp && !fallsBack && !r.model.routerAnswers() && !r.addresses.hasLease(at)
	}
	if !slices.ContainsFunc(networks, excuses) {
		return violationf(containersRun, "%s is refused: %v", name, refusal)
	}
	r.excused++
	return nil
}

func (r *runner) runOneOff(network string) error {
	name := r.nextGeneratedName()
	err := r.engine.run(name, []string{network}, false)
	ip := r.engine.inspect(name).addresses[network]
	r.engine.remove(name)
	if err != nil {
		return r.judgeRefusal(err, name, network)
	}
	at := attachment{name, network}
	if err := r.checkUnique(at, ip); err != nil {
		return err
	}
	if err := r.addresses.checkNotPromisedToOthers(at, ip); err != nil {
		return err
	}
	return r.eventually(func() error {
		if _, leased := r.site.dhcp.Leases(r.t)[ip.String()]; leased {
			return violationf(addressReturns, "the router still has a lease for %s, which the one-off container had", ip)
		}
		return nil
	})
}

// restart restarts the engine or the host, and checks that the containers come back.
func (r *runner) restart(e Event) error {
	routerWasOn := !r.model.routerOff
	r.record(e)
	if e.Kind == dockerRestarted || e.Kind == dockerKilled {
		r.engine.restart(e.Kind == dockerRestarted)
		return r.checkCameBack()
	}
	late := e.Option == routerLate
	r.site.lan.Card = r.model.card
	r.engine.boot(e.Kind == reboot, func() {
		if late && routerWasOn {
			r.site.dhcp.Stop()
		}
		r.configureHost()
	})
	if !late {
		return r.checkCameBack()
	}
	r.model.routerOff = true
	if err := r.checkCameBack(); err != nil {
		return err
	}
	return r.play(Event{Kind: routerOn})
}

func (r *runner) checkCameBack() error {
	for _, name := range r.model.containersThat(func(c *container) bool { return c.running || c.refused }) {
		c, state := r.model.containers[name], r.engine.inspect(name)
		stayedDown := c.running && !state.running
		c.running = state.running
		c.refused = !state.running
		if !stayedDown {
			continue
		}
		if err := r.judgeRefusal(errors.New(state.failure), name, c.networks...); err != nil {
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
