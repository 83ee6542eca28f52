package rulediff

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
)

// deepestJump is the kernel's limit for nested chains.
const deepestJump = 16

// conntrackPriority is where connection tracking sees a packet, in the hooks prerouting and output.
const conntrackPriority = -200

// walk follows packets through a ruleset.
type walk struct {
	*ruleset
	ignores func(*rule) bool // the rules to take for deleted; may be nil
	// addressOn returns the host's address on an interface, which masquerading takes.
	addressOn func(link string) netip.Addr
	// records makes it keep all visits. Otherwise, it keeps only those of rules that match.
	records  bool
	outgoing bool // whether a container has opened the connection

	visits     []visit
	seen       *packet // the copy that the visits since the last match share, or nil
	steps      int
	jumps      []*rule
	base       *chain
	dropped    *rule
	translated *rule // the rule that has changed the destination
	routed     [stages]*rule
	doubtful   *rule // the first rule whose effect is not known
}

// visit is a packet's meeting with a rule.
type visit struct {
	rule    *rule  // nil at the end of a base chain
	base    *chain // the base chain that has led there
	jumps   []*rule
	packet  *packet // as the rule has seen it
	matched bool
}

func (v *visit) isAdministrators() bool { return v.rule != nil && v.rule.owner == administrator }

// pass leads a packet through the chains of the hooks, and reports whether it comes out.
func (w *walk) pass(p *packet, hooks ...string) bool {
	for _, hook := range hooks {
		for _, c := range w.byHook[hook] {
			if !c.nat || !p.isBound(hook) {
				w.runBaseChain(c, p)
			}
			if w.dropped != nil {
				return false
			}
			if c.nat {
				p.translate(hook)
			}
		}
	}
	return true
}

func (w *walk) runBaseChain(c *chain, p *packet) {
	w.base = c
	p.early = !c.nat && c.priority < conntrackPriority && natPriority(c.hook) == dstNATPriority
	if w.runChain(c, p) {
		return
	}
	if c.policy == nil || w.isIgnored(c.policy) {
		w.note(nil, p, true)
		return
	}
	w.note(c.policy, p, true)
	w.dropped = c.policy
}

// isIgnored also holds for Docker's rules against direct access, if a container has opened the connection. They drop the
// replies where it has no NAT. That weft lets these pass is harmless: the requests leave with Docker too.
func (w *walk) isIgnored(r *rule) bool {
	dropsDirectAccess := r.owner == docker && w.base.priority < conntrackPriority
	return w.outgoing && dropsDirectAccess || w.ignores != nil && w.ignores(r)
}

// runChain reports whether a rule has ended the packet's way through the base chain.
func (w *walk) runChain(c *chain, p *packet) (ended bool) {
	for _, r := range w.rulesOf(c) {
		if !r.hasEffect() || w.isIgnored(r) {
			continue
		}
		w.steps++
		matched := r.matches(p)
		if matched || w.records && r.owner == administrator {
			w.note(r, p, matched)
		}
		if w.doubtful == nil && r.readsUnknownMark(p) {
			w.doubtful = r
		}
		if !matched {
			continue
		}
		for _, write := range r.marks {
			write.apply(p)
		}
		switch r.verdict {
		case back:
			return false
		case goTo:
			return w.enter(r, p)
		case jump:
			ended = w.enter(r, p)
		default:
			ended = w.apply(r, p)
		}
		if ended {
			return true
		}
	}
	return false
}

func (w *walk) enter(r *rule, p *packet) (ended bool) {
	loops := func(earlier *rule) bool { return earlier.jumpTo == r.jumpTo } // The kernel would have refused that.
	if len(w.jumps) == deepestJump || slices.ContainsFunc(w.jumps, loops) {
		return false
	}
	before := w.jumps
	w.jumps = append(slices.Clone(before), r)
	ended = w.runChain(r.jumpTo, p)
	w.jumps = before
	return ended
}

// apply carries out a verdict that leads to no other chain.
func (w *walk) apply(r *rule, p *packet) (ended bool) {
	switch r.verdict {
	case drop:
		w.dropped = r
	case dnat:
		w.translated, p.server = r, translated(p.dst, r.to)
	case redirect:
		w.translated, p.server = r, netip.AddrPortFrom(w.addressOn(p.in), r.to.Port())
	case snat:
		p.source = translated(p.src, r.to)
	case masquerade:
		p.source = netip.AddrPortFrom(w.addressOn(p.out), p.src.Port())
	case route:
		return w.lookUpRoute(r, p)
	case notrack:
		p.untracked = true
		return false
	case unknown:
		w.doubtful = cmp.Or(w.doubtful, r)
		return false
	default:
	}
	return r.verdict != goOn
}

// translated replaces the parts of an address and port that a rule names.
func translated(old, to netip.AddrPort) netip.AddrPort {
	addr, port := old.Addr(), old.Port()
	if to.Addr().IsValid() {
		addr = to.Addr()
	}
	if to.Port() != 0 {
		port = to.Port()
	}
	return netip.AddrPortFrom(addr, port)
}

// note keeps a visit. A packet changes only after a match, which the end of a base chain is too.
func (w *walk) note(r *rule, p *packet, matched bool) {
	if w.seen == nil {
		w.seen = new(*p)
	}
	w.visits = append(w.visits, visit{r, w.base, w.jumps, w.seen, matched})
	if matched {
		w.seen = nil
	}
}

// readsUnknownMark reports whether weft's bit may change the result of a rule that cannot be evaluated.
func (r *rule) readsUnknownMark(p *packet) bool {
	if (p.mark|p.connMark)&datapath.AcceptMark == 0 || r.owner != administrator {
		return false
	}
	return slices.ContainsFunc(r.conditions, func(c condition) bool {
		if c.field.isMark() {
			return p.markUnknown && c.mask&datapath.AcceptMark != 0
		}
		return strings.Contains(c.key, string(packetMark)) || strings.Contains(c.key, string(connMark))
	})
}
