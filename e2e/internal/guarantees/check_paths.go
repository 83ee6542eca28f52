//go:build e2e

package guarantees

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// A check is repeated after pauses that grow between these limits. The first is also how long a datagram has at least
// to arrive where it must not. A slow machine can therefore hide an open path, but cannot invent one.
const (
	firstPause   = 10 * time.Millisecond
	longestPause = 500 * time.Millisecond
)

// path is the way of a datagram: who sends it, to which address, and who receives it.
type path struct {
	from     string
	to       netip.AddrPort
	receiver string
}

// expectedPaths returns the verdicts for all destinations. A datagram that anybody else receives is a violation too.
func (r *runner) expectedPaths() map[path]verdict {
	m, running := r.model, r.model.runningContainers()
	at := func(ip string, port uint16) netip.AddrPort { return netip.AddrPortFrom(netip.MustParseAddr(ip), port) }
	paths := map[path]verdict{}
	for _, name := range containerNames {
		paths[path{routerParty, at(harness.Host4, givenPort(name)), name}] = mustBeClosed
		paths[path{routerParty, at(harness.Host4, addedPort(name)), name}] = mustBeClosed
	}
	paths[path{hostParty, at(m.routerAddress, privatePort), routerParty}] = m.overCable()
	for _, name := range running {
		paths[path{routerParty, at(harness.Host4, givenPort(name)), name}] = m.pathToGivenPort(name)
		paths[path{routerParty, at(harness.Host4, addedPort(name)), name}] = r.ports.path(m, name)
		paths[path{name, at(m.routerAddress, privatePort), routerParty}] = m.pathToLAN(name)
		paths[path{name, at(cameraAddress, privatePort), cameraParty}] = m.pathToVLAN(name)
		for _, network := range m.containers[name].networks {
			to := netip.AddrPortFrom(r.states[name].addresses[network], privatePort)
			for _, from := range slices.Concat(running, []string{hostParty, routerParty, cameraParty}) {
				paths[path{from, to, name}] = m.pathToNetwork(from, network)
			}
			paths[path{name, to, name}] = mayBeOpen
		}
	}
	for _, active := range r.activeRuns() {
		if ip := r.reachableIPv6(active); ip.IsValid() {
			paths[path{routerParty, netip.AddrPortFrom(ip, privatePort), active.container}] = m.overCable()
		}
	}
	return paths
}

func (r *runner) checkPaths() error {
	namespaces := map[string]string{
		hostParty: namespaceOf(r.engine.host()), routerParty: namespaceOf(r.site.lan.Client), cameraParty: namespaceOf(r.site.camera),
	}
	for name, state := range r.states {
		namespaces[name] = state.namespace
	}
	return r.checkTraffic(namespaces, r.expectedPaths(), r.patience)
}

// checkTraffic sends datagrams along all paths, until each one that must be open has carried a reply. namespaces has the
// path of each party's network namespace.
func (j *judge) checkTraffic(namespaces map[string]string, expected map[path]verdict, patience time.Duration) error {
	traffic := newTraffic(j.t)
	defer traffic.close()
	for party, namespace := range namespaces {
		j.sourcePort = max(j.sourcePort+1, firstSourcePort)
		inNamespace(j.t, namespace, func() { traffic.join(party, j.sourcePort) })
	}
	var opened error
	unreached := within(patience, func() error {
		for p := range expected {
			traffic.send(p)
		}
		time.Sleep(firstPause)
		arrived, replied := traffic.seen()
		opened = checkClosed(expected, arrived)
		if opened != nil {
			return nil //nolint:nilerr // An open path ends the wait, and is returned below.
		}
		return checkOpen(expected, replied)
	})
	if opened != nil {
		return opened
	}
	return unreached
}

func checkClosed(expected map[path]verdict, arrived map[path]bool) error {
	var wrong []string
	for p := range arrived {
		if expected[p] == mustBeClosed {
			wrong = append(wrong, fmt.Sprintf("%s reaches %s at %s", p.from, p.receiver, p.to))
		}
	}
	return violationOf(closedStaysClosed, wrong)
}

func checkOpen(expected map[path]verdict, replied map[path]bool) error {
	var wrong []string
	answered := map[path]bool{} // by anybody
	for p := range replied {
		answered[path{from: p.from, to: p.to}] = true
	}
	for p, want := range expected {
		if want == mustBeOpen && !replied[p] || want == oneMustBeOpen && !answered[path{from: p.from, to: p.to}] {
			wrong = append(wrong, fmt.Sprintf("%s gets no reply from %s at %s", p.from, p.receiver, p.to))
		}
	}
	return violationOf(containersReached, wrong)
}

func violationOf(guarantee string, details []string) error {
	if len(details) == 0 {
		return nil
	}
	slices.Sort(details)
	return violationf(guarantee, "%s", strings.Join(details, "; "))
}
