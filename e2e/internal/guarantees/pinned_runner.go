//go:build e2e

package guarantees

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// olderEngine is a real engine before Docker 29. It creates containers as Compose does, with the addresses that pins
// have left in their file.
type olderEngine struct {
	*dockerEngine
	pins promisedAddresses // Before Docker 29, only pinned addresses are promised.
}

func (o *olderEngine) ipFlag(name, network string) []string {
	if promise := o.pins[attachment{name, network}]; promise != nil {
		return []string{"--ip", promise.ip.String()}
	}
	return nil
}

// run connects further networks before the start, because Docker 20.10 takes only one --network.
func (o *olderEngine) run(name string, config containerConfig) error {
	networks := config.networks
	config.networks = networks[:1]
	create := slices.Concat([]string{"create", "--name", name}, runFlags(name, config), o.ipFlag(name, networks[0]))
	o.e.Must(o.t, append(create, harness.Image)...)
	for _, network := range networks[1:] {
		if err := o.connect(name, network); err != nil {
			return err
		}
	}
	return o.docker("start", name)
}

func (o *olderEngine) connect(name, network string) error {
	return o.docker(append([]string{"network", "connect", network, name}, o.ipFlag(name, network)...)...)
}

// pin makes promises of a container's present addresses, and then runs weft address pin.
func (r *runner) pin(e Event) error {
	if err := r.checkPinAdvice(e.Container); err != nil {
		return err
	}
	addresses := r.states[e.Container].addresses
	for _, ip := range addresses {
		if fallbackRange.Contains(ip) {
			return r.checkPinRefused(e.Container)
		}
	}
	r.record(e)
	for network := range addresses {
		if err := r.checkAddress(attachment{e.Container, network}); err != nil {
			return err
		}
	}
	if err := r.engine.weft("", "address", "pin", "--yes", e.Container); err != nil {
		return violationf(commandsWork, "%v", err)
	}
	return r.checkPinAdvice(e.Container)
}

// checkPinRefused checks that an address of dhcp_fallback is not pinned: the router would refuse it later.
func (r *runner) checkPinRefused(name string) error {
	if r.engine.weft("", "address", "pin", "--yes", name) == nil {
		return violationf(commandsWork, "%s was pinned without a lease", name)
	}
	r.excused++
	return nil
}

func (r *runner) unpin(e Event) error {
	r.record(e)
	for _, network := range r.model.containers[e.Container].networks {
		delete(r.addresses, attachment{e.Container, network})
	}
	if err := r.engine.weft("", "address", "pin", "--undo", "--yes", e.Container); err != nil {
		return violationf(commandsWork, "%v", err)
	}
	return nil
}

// checkPinAdvice checks that weft ps advises a pin for a running container exactly if a LAN address of it has none.
// In that case, weft doctor must advise the same command.
func (r *runner) checkPinAdvice(name string) error {
	want := slices.ContainsFunc(r.model.containers[name].networks, func(network string) bool {
		return catalog[network].segment != ownBridge && !r.model.pinned[attachment{name, network}]
	})
	e := r.docker.e
	out, err := e.Inside("env", "DOCKER_HOST=unix://"+e.Socket(), harness.Suite.Weft, "ps").CombinedOutput()
	_, advised, _ := strings.Cut(string(out), "weft address pin ")
	if err != nil || slices.Contains(strings.Fields(advised), name) != want {
		return violationf(commandsWork, "%s needs a pin: %t; weft ps (%v):\n%s", name, want, err, out)
	}
	if !want {
		return nil
	}
	if report := r.docker.doctor(); !strings.Contains(report, "do: weft address pin "+advised) {
		return violationf(commandsWork, "weft doctor advises no pin for %s:\n%s", name, report)
	}
	return nil
}
