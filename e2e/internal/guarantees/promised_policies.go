//go:build e2e

package guarantees

import (
	"slices"
	"strings"
)

// composeLabels make all networks and containers of a host one Compose project.
var composeLabels = map[string]string{"com.docker.compose.project": "home", "com.docker.compose.oneoff": "False"}

// storedPolicies is the model of the policies that outlive their networks. No network ever gets one that it does not name.
type storedPolicies struct {
	// namedClosed has the policies that networks name, and says whether each is closed.
	namedClosed map[string]bool
	// unnamedClosed has the closed policies of weft policy set on other networks, by the network's name.
	unnamedClosed map[string]*unnamedPolicy
}

// unnamedPolicy is a closed policy of a network without policy_name.
type unnamedPolicy struct {
	containers []string // those that were on the network when the policy was set
	waits      bool     // its network has been removed
	mayBeGone  bool     // weft may have deleted it
}

func newStoredPolicies() storedPolicies {
	return storedPolicies{namedClosed: map[string]bool{}, unnamedClosed: map[string]*unnamedPolicy{}}
}

func (m *model) canSetPolicy(e Event) bool {
	n := m.networks[e.Network]
	if e.Option == policyForget {
		return !catalog[e.Network].named && (m.unnamedClosed[e.Network] != nil || n != nil && n.closed != catalog[e.Network].closed)
	}
	return n != nil && n.segment == ownBridge && n.closed != (e.Option == policyClosed)
}

// applyToPolicies follows an event that the rest of the model already contains.
func (m *model) applyToPolicies(e Event) {
	n := m.networks[e.Network]
	switch {
	case m.losesRecords(e):
		clear(m.namedClosed)
		m.doubtUnnamedPolicies()
	case e.Kind == up && n.named:
		n.closed = m.namedClosed[e.Network]
		m.namedClosed[e.Network] = n.closed
	case e.Kind == down && m.unnamedClosed[e.Network] != nil:
		m.unnamedClosed[e.Network].waits = true
	case e.Kind == policySet:
		m.setPolicy(e)
	}
}

func (m *model) doubtUnnamedPolicies() {
	for _, p := range m.unnamedClosed {
		p.mayBeGone = true
	}
}

func (m *model) setPolicy(e Event) {
	s := catalog[e.Network]
	closed := e.Option == policyClosed || e.Option == policyForget && s.closed
	if n := m.networks[e.Network]; n != nil {
		n.closed = closed
	}
	if p := m.unnamedClosed[e.Network]; p != nil && p.mayBeGone && e.Option == policyForget {
		p.waits = true // An expired policy cannot be forgotten, and returns if the date is set back.
		return
	}
	delete(m.unnamedClosed, e.Network)
	switch {
	case s.named:
		m.namedClosed[e.Network] = closed
	case e.Option == policyClosed:
		m.unnamedClosed[e.Network] = &unnamedPolicy{containers: m.membersOf(e.Network)}
	}
}

// mustWait reports whether a container would return to a network without the policy that it last had there.
func (m *model) mustWait(name, network string) bool {
	p := m.unnamedClosed[network]
	return p != nil && p.waits && !p.mayBeGone && slices.Contains(p.containers, name) && !m.networks[network].closed
}

// mayWait reports whether a refusal names a policy that weft may take for that of a container on a network.
func (m *model) mayWait(name, network string, refusal error) bool {
	s := catalog[network]
	if s.segment != ownBridge || s.named {
		return false
	}
	for origin, p := range m.unnamedClosed {
		hasItNow := origin == network && !p.waits
		isConcerned := slices.Contains(p.containers, name) || s.dockerIPAM // With Docker's IPAM, weft learns no names.
		if isConcerned && !hasItNow && strings.Contains(refusal.Error(), "`weft policy forget "+origin+"`") {
			return true
		}
	}
	return false
}

// judgeJoin judges the outcome of a container's attempt to join networks. refusal is nil if it has succeeded.
func (r *runner) judgeJoin(refusal error, name string, networks ...string) error {
	m := r.model
	for _, network := range networks {
		if refusal == nil && r.way != Pinned && m.mustWait(name, network) { // The pinned way has no Compose project.
			return violationf(closedStaysClosed, "%s runs on %s without the policy that it had there", name, network)
		}
		if refusal != nil && m.mayWait(name, network, refusal) {
			r.excused++
			return nil
		}
	}
	if refusal != nil {
		return r.judgeRefusal(refusal, name, networks...)
	}
	return nil
}
