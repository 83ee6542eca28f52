package nft

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// Forward describes the FORWARD chain of one variant of iptables.
type Forward struct {
	Program string   // the name of the program, such as iptables-nft
	Ours    []string // the accept rules of all weft instances
	// Established has the instances' rules that accept established connections earlier.
	Established []string
	// Damaged has the instances' rules that have lost their mark match, and accept everybody's packets.
	Damaged []string
	// Closed is set if the chain may drop forwarded packets before a rule of weft's accepts
	// them.
	Closed bool
	// Above lists the rules before the position of weft's rule that drop all packets, or all packets from or to one
	// interface.
	Above []string
	// UFW lists the user-defined ufw rules for connections to the host. It is empty while ufw is inactive.
	UFW []string
	// Denies is set if the chain's policy, or a rule without addresses and ports, drops packets that nothing accepts.
	Denies bool
	// Engine is set if the chain leads to the engine's rules.
	Engine bool
}

// dropsAll matches a rule that drops packets with no condition other than interfaces. It may have a comment.
var dropsAll = lazyregexp.New(`^(-i \S+ )?(-o \S+ )?(-m comment --comment ("[^"]*"|\S+) )?-j (DROP|REJECT)( |$)`)

// anyHook matches the rule of any instance, as iptables -S prints it.
var anyHook = lazyregexp.New(fmt.Sprintf(`--mark %#x/%#x -m comment --comment "?%s(_[a-z0-9_]+)?"? -j ACCEPT$`,
	datapath.AcceptMark, datapath.AcceptMark, datapath.TableName))

// anyEstablished matches the rule for established connections of any instance.
var anyEstablished = lazyregexp.New(fmt.Sprintf(`--mark %#x/%#x -m conntrack --ctstate ESTABLISHED -m comment --comment "?%s(_[a-z0-9_]+)?"? -j ACCEPT$`,
	datapath.AcceptMark, datapath.AcceptMark, datapath.TableName))

// Inspect describes the FORWARD chain of each variant in use. The rules of all instances count,
// because they accept the same packets.
func (h *Hook) Inspect(ctx context.Context) ([]Forward, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	chains, err := h.chainsLocked(ctx)
	if err != nil {
		return nil, err
	}
	var list []Forward
	for _, c := range chains {
		f, one := Forward{Program: c.name}, acceptRule{comment: datapath.TableName}.args()
		if f.Damaged, err = c.inspectDamaged(ctx); err != nil {
			return nil, err
		}
		for i, l := range c.list {
			f.Engine = f.Engine || isEngineJump(l)
			f.Denies = f.Denies || l == "-P FORWARD DROP" || dropsAll().MatchString(strings.TrimPrefix(l, "-A FORWARD "))
			if anyEstablished().MatchString(l) {
				f.Established = append(f.Established, strings.TrimPrefix(l, "-A FORWARD "))
			}
			if anyHook().MatchString(l) {
				f.Ours = append(f.Ours, strings.TrimPrefix(l, "-A FORWARD "))
				c.list[i] = "-A FORWARD " + strings.Join(one, " ")
			}
		}
		all := forwardChain{}
		all.read(c.list, one)
		f.Closed = all.place > 0
		for i, p := range all.ours {
			position := p - i // the position in the chain without the earlier copies of weft's rule
			if all.place <= position && position <= all.after {
				f.Closed = false
			}
		}
		pos := 0
		for _, l := range c.list {
			rule, ok := strings.CutPrefix(l, "-A FORWARD ")
			if !ok || isHookRule(rule, one) {
				continue
			}
			pos++
			if pos < all.place && dropsAll().MatchString(rule) {
				f.Above = append(f.Above, rule)
			}
		}
		if f.UFW, err = c.ufwRules(); err != nil {
			return nil, err
		}
		list = append(list, f)
	}
	return list, nil
}

// ufwRules returns the lines of ufw's chain for user-defined incoming rules. That chain exists only while ufw is
// active, unlike ufw's jumps from FORWARD.
func (c forwardChain) ufwRules() ([]string, error) {
	for _, prefix := range []string{"ufw", "ufw6"} {
		if !slices.Contains(c.list, "-A FORWARD -j "+prefix+"-before-forward") {
			continue
		}
		chains, err := c.ipt.ListChains("filter")
		var rules []string
		if name := prefix + "-user-input"; slices.Contains(chains, name) {
			rules, err = c.ipt.List("filter", name)
		}
		if err != nil {
			return nil, fmt.Errorf("list ufw's rules with %s: %w", c.name, err)
		}
		return rules, nil
	}
	return nil, nil
}
