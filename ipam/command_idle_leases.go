package ipam

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/ipam/internal/dhcprules"
	"github.com/weftnet/weft/ipam/internal/pins"
	"github.com/weftnet/weft/ipam/leases"
)

// commandForgetWithLeases is `weft address forget`. It also releases the idle leases of what it removes.
func (i *IPAM) commandForgetWithLeases(ctx context.Context, o Order) (string, error) {
	ended := i.pinsToForget(o)
	known := len(ended) > 0 || len(i.savedBindingsOf(o)) > 0 ||
		slices.ContainsFunc(i.poolsWhere(o.matchesPool), func(p *pool) bool { return p.concerned(o) })
	forget := i.executeInPool
	if slotName.MatchString(o.Name) {
		forget = i.commandForgetSlot
	}
	idle := i.idleLeases("") // forgetting a slot deletes the records of its leases
	done, err := forget(ctx, o)
	if err != nil && known {
		return "", err
	}
	for _, l := range idle {
		wasPinned := slices.ContainsFunc(ended, func(pin pins.Pin) bool { return pin.Address == l.Address })
		named := o.Name != "" && l.name() == o.Name || l.Address == o.Address
		if (named || wasPinned) && o.matchesPool(l.from) && l.Releasable && !i.isFixed(l) {
			failed := i.releaseAtServer(ctx, l)
			if !failed { // otherwise the user can repeat the command, except for a slot
				i.forgetIdle(ctx, l)
			}
			i.dhcp.AwaitRelease(ctx, l.Address)
			done += fmt.Sprintf("\nthe lease of %s %s", l.Address, releaseOutcome(failed))
		}
	}
	if i.forgetDisplaced(ctx, o.Name, o.Pool) && done == "" {
		done = fmt.Sprintf("nothing is kept for %s any more", o.Name)
	}
	if done == "" {
		return "", err
	}
	i.forgetChosenMACs(ctx, func(_ string, chosen chosenMAC) bool { return chosen.Name == o.Name })
	return strings.TrimSpace(done), nil
}

// releaseOutcome ends a sentence about a lease that a command has ended.
func releaseOutcome(failed bool) string {
	if failed {
		return "may stay at the DHCP server until it expires, because the release failed; `weft logs` has the reason"
	}
	return "is released at the DHCP server"
}

// isFixed reports whether the address of an idle lease is pinned, or reserved for its name.
func (i *IPAM) isFixed(l idleLease) bool {
	if _, pinned := i.pins.In(l.from)[l.Address]; pinned {
		return true
	}
	return l.pool != nil && !l.Numbered && l.pool.reserves(l.Address) == l.name()
}

// commandReleaseRemoved releases the idle leases of the names that no container has.
func (i *IPAM) commandReleaseRemoved(ctx context.Context, o Order) (string, error) {
	ctx, cancel := withResponseMargin(ctx)
	defer cancel()
	exists := map[string]bool{}
	for _, container := range o.Containers {
		exists[stableName(container)] = true
	}
	var lines []string
	for _, l := range i.idleLeases("") {
		if !l.Releasable || l.Expired || l.Numbered || exists[l.name()] || i.isFixed(l) || !o.matchesPool(l.from) {
			continue
		}
		if ctx.Err() != nil {
			return "", fmt.Errorf("out of time after %d leases; repeat the command", len(lines))
		}
		l.Identity.Gone = true // port security would count all these MAC addresses at once
		failed := i.releaseAtServer(ctx, l)
		i.forgetIdle(ctx, l) // also after a failure: each run would spend its time on the same unanswered releases
		lines = append(lines, fmt.Sprintf("the lease of %s for %s %s", l.Address, l.name(), releaseOutcome(failed)))
	}
	if len(lines) == 0 {
		return "no removed container has a lease; `weft address forget NAME` releases that of a stopped one", nil
	}
	return strings.Join(lines, "\n"), nil
}

// clearWayForReservation releases the idle leases for which the server would refuse a new reservation. The start does
// that too, but may come while the server is away.
func (i *IPAM) clearWayForReservation(ctx context.Context, p *pool, o Order) {
	if p.DHCP() == "" {
		return
	}
	q := dhcprules.Request{Client: leases.NameKey(o.Name), Reserved: o.Address}
	lan := lanRecords{idle: i.idleLeasesBeside(ctx, p, q.Client)}
	obstacles := lan.idleAmong(dhcprules.InTheWay(q, rulesOf(lan.idle)))
	obstacles = slices.DeleteFunc(obstacles, func(l idleLease) bool {
		returnsWithName := l.name() == o.Name && l.Address == o.Address // from another network, at the start
		return returnsWithName || i.isFixed(l)
	})
	i.releaseIdle(ctx, obstacles)
	i.noteDisplaced(ctx, p, o.Address, o.Name)
}
