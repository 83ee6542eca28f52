package nft

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// The clients of a VPN on the host, and its virtual machines, reach LAN containers with host access unless a rule of the
// host drops them. Docker's policy DROP alone must not. So a rule at the end of FORWARD accepts the packets with
// datapath.GuestTag. It follows the host's rules, so moving it is no repair.

// guestPlacement says where the rule for guests is in a FORWARD chain.
type guestPlacement struct {
	rules       int  // the length of the chain
	copies      int  // how often the chain has the rule
	policyDrops bool // without that, the rule has no effect
	overtakes   bool // a copy precedes a rule that may drop packets
}

// placeGuests finds the rule for guests in the output of iptables -S FORWARD.
func placeGuests(lines, guests []string) (p guestPlacement) {
	p.policyDrops = slices.Contains(lines, "-P FORWARD DROP")
	for _, l := range lines {
		rule, isRule := strings.CutPrefix(l, "-A FORWARD ")
		if !isRule {
			continue
		}
		p.rules++
		if isHookRule(rule, guests) {
			p.copies++
		} else if p.copies > 0 && mayDrop(rule) {
			p.overtakes = true
		}
	}
	return p
}

// correct reports whether the chain can stay as it is.
func (p guestPlacement) correct(wanted bool) bool {
	if wanted && p.policyDrops {
		return p.copies == 1 && !p.overtakes
	}
	return p.copies == 0
}

// AdmitsGuests reports whether the rule was wanted at the last call of SetGuestRule.
func (h *Hook) AdmitsGuests() bool { return h.admitsGuests.Load() }

// SetGuestRule adds, moves or removes the rule for guests. It starts no program if the chains were right when Ensure or
// Present last read them. An error is only logged, once, and the next call tries again.
func (h *Hook) SetGuestRule(ctx context.Context, isWanted func() bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	wanted := isWanted() // under the lock, so that an older answer replaces no newer one
	h.admitsGuests.Store(wanted)
	unread := wanted && h.guestsSeen == nil
	if !unread && !slices.ContainsFunc(h.guestsSeen, func(p guestPlacement) bool { return !p.correct(wanted) }) {
		return
	}
	chains, err := h.chainsLocked(ctx)
	for _, c := range chains {
		err = errors.Join(err, h.correctGuestRule(ctx, c, wanted))
	}
	if err == nil {
		_, err = h.chainsLocked(ctx) // updates guestsSeen
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil && !h.guestsFailed {
		h.log.WithError(err).Warn("cannot place the FORWARD rule by which VPN clients and virtual machines reach LAN containers; " +
			"weft tries again with each repair")
	}
	h.guestsFailed = err != nil
}

// correctGuestRule appends the rule before it deletes the earlier copies, so that guests lose no packet.
func (h *Hook) correctGuestRule(ctx context.Context, c forwardChain, wanted bool) error {
	if c.guests.correct(wanted) {
		return nil
	}
	if wanted && c.guests.policyDrops {
		if err := c.insert(ctx, c.guests.rules+1, h.guests); err != nil {
			return err
		}
	}
	return c.clear(ctx, h.guests.args(), c.guests.copies)
}

// SetGuestLinks sets the links of guests that the rules cannot know by their kind.
func (f *Firewall) SetGuestLinks(ctx context.Context, names []string) error {
	return f.replaceLinks(ctx, ruleset.SetGuestLinks, names)
}

// HasHostAccess reports whether a LAN network has host access.
func (f *Firewall) HasHostAccess() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for e := range f.have {
		if e.Set == datapath.SetOwn && !f.have[datapath.Element{Set: datapath.SetPortsOnly, Link: e.Link}] {
			return true
		}
	}
	return false
}
