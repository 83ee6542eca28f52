package datapath

import (
	"net/netip"
	"slices"
)

// One transaction is not enough to change a policy. A packet's verdict takes several lookups: its peer's class, then an
// element for its port, one for all ports, and the container's default. Each lookup sees the sets as they are at that
// moment, and interval sets do not change together with the others: on Linux 6.18 they change later, and on 7.3 earlier.
// So a packet can miss the new deny element and the old default too, and pass although both policies forbid it.
//
// Upstream: Linux 6.18: net/netfilter/nf_tables_api.c, nf_tables_commit and nft_set_commit_update. The order on 7.3 is
// inferred from the packets that passed there.

// A Step is one transaction of a policy change. The next step must wait until the packets that were being checked
// during this one have their verdicts.
type Step struct{ Add, Remove []Element }

// The steps of a change, in their order. Specific elements come before general ones and go after them, as routes do, so
// that a lookup always finds the verdict of the old policy or of the new one.
const (
	stepPorts        = iota // add the elements for single ports and blocks of ports
	stepAllPorts            // add the elements for all ports
	stepDefaults            // close the containers' defaults, and add the leaving zones, and the zones of a first policy
	stepClasses             // move containers and listed subnets to their new classes
	stepDefaultZones        // move the addresses that are not listed
	stepLeaving             // move the addresses that are no longer listed
	stepCleanUp             // open defaults, and remove the old elements for all ports
	stepOldPorts            // remove the old elements for single ports and blocks of ports
	stepCount
)

// PolicySteps returns the steps that lead from the elements of one policy to those of another, so that no packet passes
// that both forbid.
//
// What both policies allow keeps passing too, except in classes that peers join or leave: there, a packet is dropped
// meanwhile if the two policies allow it by different elements. ClassUnadvertised is such an exception too.
func PolicySteps(before, after []Element) []Step {
	// A packet to an unadvertised address must pass the elements of that class, and then those of its zone. Each policy
	// may forbid it by only one of them. So the class closes before all other steps, and opens after them.
	oldUnadvertised, oldRest := splitUnadvertised(before)
	newUnadvertised, newRest := splitUnadvertised(after)
	meanwhile := allowedByBoth(oldUnadvertised, newUnadvertised)
	return slices.Concat(
		orderedSteps(oldUnadvertised, meanwhile),
		orderedSteps(oldRest, newRest),
		orderedSteps(meanwhile, newUnadvertised),
	)
}

// splitUnadvertised separates the elements of ClassUnadvertised from the rest.
func splitUnadvertised(elements []Element) (unadvertised, rest []Element) {
	rest = make([]Element, 0, len(elements))
	for _, e := range elements {
		if e.Class == ClassUnadvertised {
			unadvertised = append(unadvertised, e)
		} else {
			rest = append(rest, e)
		}
	}
	return unadvertised, rest
}

// allowedByBoth returns elements of ClassUnadvertised that allow no more than a, and no more than b. Where only one list
// closes the class for a container, these are that list's elements. Where both do, they are the shared ones.
func allowedByBoth(a, b []Element) (list []Element) {
	inA, inB := setOf(a), setOf(b)
	closedByA, closedByB := closedContainers(a), closedContainers(b)
	for _, e := range a {
		if inB[e] || !closedByB[e.Net] {
			list = append(list, e)
		}
	}
	for _, e := range notIn(b, inA) {
		if closedByB[e.Net] && !closedByA[e.Net] {
			list = append(list, e)
		}
	}
	return list
}

// closedContainers returns the addresses of the containers that reach a class only where an element allows it.
func closedContainers(ofClass []Element) map[netip.Prefix]bool {
	closed := map[netip.Prefix]bool{}
	for _, e := range ofClass {
		if e.Set == SetShutOut {
			closed[e.Net] = true
		}
	}
	return closed
}

// orderedSteps returns the steps of a change for packets that are checked against one class.
func orderedSteps(before, after []Element) []Step {
	had := setOf(before)
	add, remove := notIn(after, had), notIn(before, setOf(after))
	classes := membership{before: classesOf(before), after: classesOf(after), changes: changedClasses(before, add, remove)}

	hadZones := map[string]bool{} // by link
	for _, e := range before {
		if e.IsZone() {
			hadZones[e.Link] = true
		}
	}

	steps := make([]Step, stepCount)
	addedAt := make(map[Element]int, len(add)) // by key
	for _, e := range add {
		at := classes.stepToAdd(e)
		if e.IsZone() && !hadZones[e.Link] { // They must be complete when the containers come under the policy.
			at = stepDefaults
		}
		steps[at].Add = append(steps[at].Add, e)
		addedAt[e.Key()] = at
	}
	for _, e := range remove {
		at := classes.stepToRemove(e)
		// A set takes no second value for a key, so the old one goes when the new one comes.
		if replacedAt, replaced := addedAt[e.Key()]; replaced {
			at = min(at, replacedAt)
		}
		steps[at].Remove = append(steps[at].Remove, e)
	}
	leaving := leavingZones(remove)
	steps[stepDefaults].Add = append(steps[stepDefaults].Add, leaving...)
	steps[stepLeaving].Remove = append(steps[stepLeaving].Remove, leaving...)
	return slices.DeleteFunc(steps, func(s Step) bool { return len(s.Add)+len(s.Remove) == 0 })
}

func setOf(elements []Element) map[Element]bool {
	set := make(map[Element]bool, len(elements))
	for _, e := range elements {
		set[e] = true
	}
	return set
}

func notIn(elements []Element, set map[Element]bool) (list []Element) {
	for _, e := range elements {
		if !set[e] {
			list = append(list, e)
		}
	}
	return list
}

// membership says which classes have peers before and after a change, and which gain or lose some.
type membership struct{ before, after, changes map[Class]bool }

// classesOf returns the classes that have peers.
func classesOf(elements []Element) map[Class]bool {
	classes := map[Class]bool{ClassHost: true, ClassUnadvertised: true}
	for _, e := range elements {
		if e.classifies() {
			classes[e.Class] = true
		}
	}
	return classes
}

// changedClasses returns the classes that gain or lose peers.
func changedClasses(before, add, remove []Element) map[Class]bool {
	classes := map[Class]bool{}
	zonesChange := false
	for _, e := range slices.Concat(add, remove) {
		if e.classifies() {
			classes[e.Class] = true
		}
		zonesChange = zonesChange || e.isListedZone() || e.isLeavingZone()
	}
	for _, e := range before {
		if zonesChange && e.isDefaultZone() { // It has all addresses that are not listed.
			classes[e.Class] = true
		}
	}
	return classes
}

func (m membership) stepToAdd(e Element) int {
	switch {
	case e.Set == SetShutIn || e.Set == SetFrameShutIn:
		return stepDefaults
	case e.isDefaultZone():
		return stepDefaultZones
	case !e.decidesForClass():
		return stepClasses
	case m.inTransition(e.Class):
		return m.stepAroundMove(e, e.denies())
	case e.Set == SetShutOut || e.Set == SetFrameShutOut:
		return stepClasses
	case e.Proto == 0:
		return stepAllPorts
	default:
		return stepPorts
	}
}

func (m membership) stepToRemove(e Element) int {
	switch {
	case e.Set == SetShutIn || e.Set == SetFrameShutIn || e.isDefaultZone():
		return stepCleanUp
	case e.isLeavingZone():
		return stepLeaving
	case !e.decidesForClass():
		return stepClasses
	case m.inTransition(e.Class):
		return m.stepAroundMove(e, !e.denies())
	case e.Proto == 0:
		return stepCleanUp
	default:
		return stepOldPorts
	}
}

// inTransition reports whether peers join or leave a class, or it has none.
func (m membership) inTransition(c Class) bool { return m.changes[c] || !m.before[c] }

// stepAroundMove returns the step for a change in a class that peers join or leave. No peer may get what a policy allows
// only to others. So the class changes while it is empty, or else closes before the peers move, and opens afterwards.
func (m membership) stepAroundMove(e Element, closes bool) int {
	if !m.before[e.Class] || m.after[e.Class] && closes {
		return stepPorts // any step before the move would do
	}
	return stepCleanUp
}

// classifies reports whether the element gives peers their class.
func (e Element) classifies() bool { return e.Class != 0 && !e.decidesForClass() }

// decidesForClass reports whether the element allows or denies traffic between a container and a class.
func (e Element) decidesForClass() bool {
	switch e.Set {
	case SetInto, SetOutOf, SetShutOut, SetFrameInto, SetFrameOutOf, SetFrameShutOut:
		return true
	default:
		return false
	}
}

func (e Element) denies() bool { return e.Deny || e.Set == SetShutOut || e.Set == SetFrameShutOut }
