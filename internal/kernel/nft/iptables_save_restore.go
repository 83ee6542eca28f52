package nft

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/coreos/go-iptables/iptables"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// iptables-save 1.8.7 omits a mark match in the native form of nftables. Restored, such a rule is damaged: it accepts
// everybody's packets. So weft keeps its rules in the xt form, and replaces damaged ones.

// instanceComment matches the comment of any instance's rules.
var instanceComment = lazyregexp.New(`^` + datapath.TableName + `(_[a-z0-9_]+)?$`)

// damagedRule matches a damaged rule of any instance, with the counters of iptables-save -c or without.
var damagedRule = lazyregexp.New(`^(?:\[\d+:\d+\] )?-A FORWARD (-m conntrack --ctstate ESTABLISHED )?-m comment --comment "?(` +
	datapath.TableName + `(?:_[a-z0-9_]+)?)"? -j ACCEPT$`)

// parseDamaged returns the rule of which a line of iptables -S or iptables-save is the damaged form.
func parseDamaged(line string) (rule acceptRule, ok bool) {
	match := damagedRule().FindStringSubmatch(strings.Join(strings.Fields(line), " "))
	if match == nil {
		return acceptRule{}, false
	}
	return acceptRule{comment: match[2], established: match[1] != ""}, true
}

// IsDamagedRule reports whether a line of iptables-save is a rule of weft's that has lost its mark match.
func IsDamagedRule(line string) bool {
	_, damaged := parseDamaged(line)
	return damaged
}

// replacements lists the iptables programs in whose FORWARD chain a damaged rule was replaced. It has its own lock, so
// that the status does not wait for iptables.
type replacements struct {
	mu       sync.Mutex
	programs []string
}

func (r *replacements) add(program string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.programs, program) {
		r.programs = append(r.programs, program)
	}
}

// Replaced returns the iptables programs in whose FORWARD chain h has replaced a rule that had lost its mark match.
func (h *Hook) Replaced() []string {
	h.replaced.mu.Lock()
	defer h.replaced.mu.Unlock()
	return slices.Clone(h.replaced.programs)
}

// correctedChainsLocked converts the instance's native rules, replaces its damaged ones, and returns the chains as they
// are then. A failure of either must not stop containers, so it is only logged, once, and tried again at the next call.
func (h *Hook) correctedChainsLocked(ctx context.Context) ([]forwardChain, error) {
	// The conversion comes first: weft itself may run iptables 1.8.7, which lists a native rule like a damaged one.
	failure := h.convert(ctx)
	chains, err := h.chainsLocked(ctx)
	if err != nil {
		return nil, err
	}
	changed := false
	for _, c := range chains {
		if len(c.damaged(h.rule))+len(c.damaged(h.established)) > 0 {
			changed = true
			failure = errors.Join(failure, h.replaceDamaged(ctx, c))
		}
	}
	if failure != nil && !h.correctionFailed {
		h.log.WithError(failure).Warn("cannot rewrite weft's rules in FORWARD; do not save them with iptables 1.8.7 or earlier, " +
			"and check that the kernel has the module xt_mark")
	}
	h.correctionFailed = failure != nil
	if changed {
		return h.chainsLocked(ctx)
	}
	return chains, nil
}

// convert gives the instance's rules of both families the form in which weft writes them.
func (h *Hook) convert(ctx context.Context) (err error) {
	for _, proto := range []iptables.Protocol{iptables.ProtocolIPv4, iptables.ProtocolIPv6} {
		err = errors.Join(err, nftForwardOf(proto).convert(ctx, h.rule, h.established, h.onLink))
	}
	return err
}

// replaceDamaged deletes the instance's damaged rules from a chain. An intact hook takes the place of a damaged one
// first, so that containers lose no packet. The rule for established connections returns like a missing one.
func (h *Hook) replaceDamaged(ctx context.Context, c forwardChain) error {
	if at := c.damaged(h.rule); len(at) > 0 && len(c.ours) == 0 {
		if err := c.insert(ctx, at[0], h.rule); err != nil {
			return err
		}
	}
	for _, rule := range []acceptRule{h.rule, h.established} {
		if err := c.clear(ctx, rule.argsWithoutMark(), len(c.damaged(rule))); err != nil {
			return err
		}
	}
	h.replaced.add(c.name)
	h.log.WithField("program", c.name).Warn("a rule of weft's in FORWARD had lost its mark match, and let the host forward everything; " +
		"that rule is gone, but returns with the saved firewall: save the firewall again")
	return nil
}

// damaged returns the positions of a rule's damaged copies, counted from 1.
func (c *forwardChain) damaged(rule acceptRule) (positions []int) {
	position := 0
	for _, line := range c.list {
		if strings.HasPrefix(line, "-A FORWARD ") {
			position++
		}
		if found, ok := parseDamaged(line); ok && found == rule {
			positions = append(positions, position)
		}
	}
	return positions
}

// inspectDamaged returns the damaged rules of all instances. In c.list, it corrects the lines of native rules that only
// look damaged, because iptables 1.8.7 has listed them.
func (c *forwardChain) inspectDamaged(ctx context.Context) (rules []string, err error) {
	for i, line := range c.list {
		rule, damaged := parseDamaged(line)
		if !damaged {
			continue
		}
		if c.nft {
			damaged, err = nftForwardOf(c.ipt.Proto()).has(ctx, rule.comment, rule.exprsWithoutMark())
			if err != nil {
				return nil, err
			}
		}
		if damaged {
			rules = append(rules, strings.Join(rule.argsWithoutMark(), " "))
		} else {
			c.list[i] = "-A FORWARD " + strings.Join(rule.args(), " ")
		}
	}
	return rules, nil
}
