package nft

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
)

// Devices on a parent's link could send to its containers directly. So they may also reach them through the host, unless
// a rule of the host drops them. A rule at the end of FORWARD accepts the packets with datapath.OnLinkTag in spite of
// Docker's policy DROP. It follows the host's rules, so moving it is no repair.

// onLinkPlacement says where the rule for on-link devices is in a FORWARD chain.
type onLinkPlacement struct {
	rules       int  // the length of the chain
	copies      int  // how often the chain has the rule
	policyDrops bool // without that, the rule has no effect
	overtakes   bool // a copy precedes a rule that may drop packets
}

// placeOnLinkRule finds the rule for on-link devices in the output of iptables -S FORWARD.
func placeOnLinkRule(lines, onLink []string) (p onLinkPlacement) {
	p.policyDrops = slices.Contains(lines, "-P FORWARD DROP")
	for _, l := range lines {
		rule, isRule := strings.CutPrefix(l, "-A FORWARD ")
		if !isRule {
			continue
		}
		p.rules++
		if isHookRule(rule, onLink) {
			p.copies++
		} else if p.copies > 0 && mayDrop(rule) {
			p.overtakes = true
		}
	}
	return p
}

// correct reports whether the chain can stay as it is.
func (p onLinkPlacement) correct(wanted bool) bool {
	if wanted && p.policyDrops {
		return p.copies == 1 && !p.overtakes
	}
	return p.copies == 0
}

// AdmitsOnLink reports whether the rule was wanted at the last call of SetOnLinkRule.
func (h *Hook) AdmitsOnLink() bool { return h.admitsOnLink.Load() }

// SetOnLinkRule adds, moves or removes the rule for on-link devices. It starts no program if the chains were right when Ensure or
// Present last read them. An error is only logged, once, and the next call tries again.
func (h *Hook) SetOnLinkRule(ctx context.Context, isWanted func() bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	wanted := isWanted() // under the lock, so that an older answer replaces no newer one
	h.admitsOnLink.Store(wanted)
	unread := wanted && h.onLinkSeen == nil
	if !unread && !slices.ContainsFunc(h.onLinkSeen, func(p onLinkPlacement) bool { return !p.correct(wanted) }) {
		return
	}
	chains, err := h.chainsLocked(ctx)
	for _, c := range chains {
		err = errors.Join(err, h.correctOnLinkRule(ctx, c, wanted))
	}
	if err == nil {
		_, err = h.chainsLocked(ctx) // updates onLinkSeen
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil && !h.onLinkFailed {
		h.log.WithError(err).Warn("cannot place the FORWARD rule by which devices on the LAN reach its containers through this host; " +
			"weft tries again with each repair")
	}
	h.onLinkFailed = err != nil
}

// correctOnLinkRule appends the rule before it deletes the earlier copies, so that on-link devices lose no packet.
func (h *Hook) correctOnLinkRule(ctx context.Context, c forwardChain, wanted bool) error {
	if c.onLink.correct(wanted) {
		return nil
	}
	if wanted && c.onLink.policyDrops {
		if err := c.insert(ctx, c.onLink.rules+1, h.onLink); err != nil {
			return err
		}
	}
	return c.clear(ctx, h.onLink.args(), c.onLink.copies)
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
