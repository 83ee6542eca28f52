package driver

import (
	"context"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// finishPolicyChangesLocked repairs the policy elements of the networks and containers that have a policy in the kernel
// and should have one. Their change may have been interrupted, so it takes the same steps. All other policy elements
// come before their link and go after it, with the rest of the difference.
// The caller holds d.change, and every n.mu for writing.
func (p *pass) finishPolicyChangesLocked(ctx context.Context, have datapath.State, diff *difference) error {
	outdated := filter(diff.stale.Elements, datapath.Element.Policed)
	diff.stale.Elements = slices.DeleteFunc(diff.stale.Elements, datapath.Element.Policed)
	if stray := filter(diff.stray.Elements, datapath.Element.Policed); len(stray) > 0 && !p.d.restoring() {
		stillPoliced := policyOwners(objectsOf(p.d.wanted()).Elements)
		outdated = append(outdated, filter(stray, func(e datapath.Element) bool {
			// A remote container must go before the rules for its class, even if it is the tunnel's last one.
			return stillPoliced[policyOwner(e)] || e.Set == datapath.SetFrameRemote
		})...)
	}
	var missing []datapath.Element
	for _, w := range diff.missing {
		missing = append(missing, filter(w.state.Elements, datapath.Element.Policed)...)
	}
	if len(outdated)+len(missing) == 0 {
		return nil
	}
	before := filter(have.Elements, datapath.Element.Policed)
	alreadyPoliced := policyOwners(before)
	missing = filter(missing, func(e datapath.Element) bool { return alreadyPoliced[policyOwner(e)] })
	kept := datapath.State{Elements: before}.Without(datapath.State{Elements: outdated}).Elements
	if err := p.d.applySteps(ctx, datapath.PolicySteps(before, slices.Concat(kept, missing))); err != nil {
		return err
	}
	for _, e := range missing {
		p.report("%s", e)
	}
	return nil
}

// policyOwner returns the link or address that a policy element is for, as an element without a set.
func policyOwner(e datapath.Element) datapath.Element {
	if e.Link != "" {
		return datapath.Element{Link: e.Link}
	}
	return datapath.Element{Net: e.Net}
}

// policyOwners returns the owners of those elements that belong to a policy.
func policyOwners(elements []datapath.Element) map[datapath.Element]bool {
	owners := map[datapath.Element]bool{}
	for _, e := range elements {
		if e.Policed() {
			owners[policyOwner(e)] = true
		}
	}
	return owners
}
