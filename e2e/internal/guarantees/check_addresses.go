//go:build e2e

package guarantees

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func namespaceOf(m *harness.Machine) string { return "/proc/" + m.PID() + "/ns/net" }

// inNamespace runs f in a network namespace, which it does not keep alive afterwards.
func inNamespace(t *testing.T, path string, f func()) {
	t.Helper()
	ns := netnstest.Open(t, path)
	defer ns.Close()
	ns.Do(f)
}

// checkContainers checks that the containers run, and have the addresses that they were promised.
func (r *runner) checkContainers() error {
	r.states = map[string]containerState{}
	for _, name := range r.model.runningContainers() {
		state := r.engine.inspect(name)
		if !state.running {
			return violationf(containersRun, "%s does not run: %s", name, state.failure)
		}
		r.states[name] = state
		for _, network := range r.model.containers[name].networks {
			if err := r.checkAddress(attachment{name, network}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *runner) checkAddress(at attachment) error {
	got, err := r.addressOf(at, r.states[at.container])
	if err != nil {
		return err
	}
	if err := r.checkUnique(at, got.ip); err != nil {
		return err
	}
	if r.followsRuns(at.network) {
		if last := r.lastRun(at.container); !last.active {
			return r.beginRun(at, got, r.states[at.container])
		} else if last.address != got {
			return violationf(addressStays, "%s has changed from %s to %s while it ran", at.container, last.address, got)
		}
		return nil
	}
	if r.way == Pinned && !r.model.pinned[at] {
		return r.addresses.checkNotPromisedToOthers(at, got.ip)
	}
	return r.addresses.observe(r.model, at, got)
}

// addressOf returns what a running container's interface has.
func (j *judge) addressOf(at attachment, state containerState) (address, error) {
	got := address{ip: state.addresses[at.network]}
	err := j.eventually(func() (err error) { // The kernel interrupts a dump if a link changes meanwhile.
		inNamespace(j.t, state.namespace, func() { got.mac, err = macOf(got.ip) })
		return err
	})
	if err != nil {
		return got, violationf(containersRun, "%s is not on %s: %v", at.container, at.network, err)
	}
	return got, nil
}

// macOf returns the MAC address of the interface that has an IP address.
func macOf(ip netip.Addr) (string, error) {
	addrs, err := netlink.AddrList(nil, netlink.FAMILY_V4)
	if err != nil {
		return "", err
	}
	for _, a := range addrs {
		if !a.IP.Equal(ip.AsSlice()) {
			continue
		}
		link, err := netlink.LinkByIndex(a.LinkIndex)
		if err != nil {
			return "", err
		}
		return link.Attrs().HardwareAddr.String(), nil
	}
	return "", fmt.Errorf("no interface has the address %s", ip)
}

// checkUnique fails if another running container of the same tenant has this address.
func (r *runner) checkUnique(at attachment, ip netip.Addr) error {
	for name, state := range r.states {
		for network, other := range state.addresses {
			if name != at.container && other == ip && catalog[network].tenant == catalog[at.network].tenant {
				return violationf(addressIsUnique, "%s on %s and %s on %s both have %s", at.container, at.network, name, network, ip)
			}
		}
	}
	return nil
}
