package nft

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/coreos/go-iptables/iptables"
	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/iptrule"
)

// hookWait is how many seconds iptables may wait for its lock (legacy only).
const hookWait = 5

// engineIsolation has the jumps to the chains with which the engine isolates its networks: the first for engines up to
// version 27, the second for later ones.
var engineIsolation = []string{"-j DOCKER-ISOLATION-STAGE-1", "-j DOCKER-FORWARD"}

// Hook is the rule that accepts weft's packets in the FORWARD chain of iptables and ip6tables, in each variant in use
// (nft and legacy): a host may use both, and each drops packets by itself. The rule follows the jump to DOCKER-USER, or
// is the first if there is no such jump. So users' rules in DOCKER-USER apply to weft's containers as to the engine's,
// and a RETURN from there does not lead to the engine's DROP. If the jumps with which the engine isolates its own
// networks come next, the rule follows them too. Hook also keeps a second rule, which accepts established connections
// earlier, and a third for the on-link devices of LAN networks.
type Hook struct {
	log  logrus.FieldLogger
	rule acceptRule
	// established is the rule that accepts established connections earlier.
	established  acceptRule
	onLink       acceptRule
	admitsOnLink atomic.Bool
	dirs         []string // directories that are searched for iptables before PATH
	replaced     replacements

	mu     sync.Mutex // mu guards the fields below, and prevents parallel runs of iptables
	tools  map[string]*iptables.IPTables
	warned map[string]bool
	// present and needless cache the last result of Present, and gen is the generation of the kernel's tables at that
	// time; 0 means no result. skipped is set if a chain could not be read.
	present, needless, skipped bool
	gen                        uint32
	// misplaced is set if Present has found the rule for established connections missing or misplaced.
	misplaced bool
	// placementFailed is set if the last attempt to place that rule has failed, and was logged.
	placementFailed bool
	// correctionFailed is set if the last attempt to convert or replace rules has failed, and was logged.
	correctionFailed bool
	// onLinkSeen has the place of the rule for on-link devices in each chain, as last read; it is nil until then.
	// onLinkFailed is set if the last attempt to correct it has failed, and was logged.
	onLinkSeen   []onLinkPlacement
	onLinkFailed bool
	// installed has, for each IP family, whether all its chains had the rule when they were last read.
	installed map[iptables.Protocol]bool
}

// NewHook works on the chains of the calling thread's network namespace. comment marks weft's rule
// in them.
func NewHook(log logrus.FieldLogger, comment string) *Hook {
	return &Hook{
		log:         log,
		rule:        acceptRule{comment: comment},
		established: acceptRule{comment: comment, established: true},
		onLink:      acceptRule{comment: comment, onLink: true},
		dirs:        []string{"/usr/sbin", "/sbin"},
		tools:       map[string]*iptables.IPTables{},
		warned:      map[string]bool{},
		installed:   map[iptables.Protocol]bool{},
	}
}

// forwardChain is the FORWARD chain of one family and variant.
type forwardChain struct {
	ipt  *iptables.IPTables
	name string   // the name of the iptables program
	nft  bool     // whether the variant is iptables-nft
	list []string // the output of iptables -S
	// ours has the positions of weft's rule, counted from 1.
	ours []int
	// place is the first correct position for weft's rule, not counting existing copies of it; after is the last
	// correct position. A place of 0 means that no rule is needed.
	place, after int
	established  placement
	onLink       onLinkPlacement
}

// Ensure adds weft's rule to the FORWARD chains that need it, deletes superfluous copies, and returns a line for each
// change. It also places the rule for established connections, without a line.
func (h *Hook) Ensure(ctx context.Context) ([]string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	chains, err := h.correctedChainsLocked(ctx)
	if err != nil {
		return nil, err
	}
	var changed []string
	for _, c := range chains {
		if c.correct() {
			continue
		}
		// If all copies of weft's rule stand too early in the chain, insert the correct one first, so that packets are
		// always accepted. A deletion in iptables removes the first matching rule.
		early := c.place > 0 && len(c.ours) > 0 && c.ours[len(c.ours)-1] < c.place+len(c.ours)
		if early {
			if err := c.insert(ctx, c.place+len(c.ours), h.rule); err != nil {
				return changed, err
			}
		}
		if err := c.clear(ctx, h.rule.args(), len(c.ours)); err != nil {
			return changed, err
		}
		if c.place == 0 {
			changed = append(changed, c.name+" -D FORWARD "+strings.Join(h.rule.args(), " "))
			continue
		}
		if !early {
			if err := c.insert(ctx, c.place, h.rule); err != nil {
				return changed, err
			}
		}
		changed = append(changed, fmt.Sprintf("%s -I FORWARD %d %s", c.name, c.place, strings.Join(h.rule.args(), " ")))
	}
	if len(changed) > 0 || slices.ContainsFunc(chains, establishedMisplaced) {
		h.placeEstablishedLocked(ctx)
	}
	return changed, nil
}

// Installed reports whether the chains of an IP family had the rule when they were last read. It starts no program.
func (h *Hook) Installed(v6 bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if v6 {
		return h.installed[iptables.ProtocolIPv6]
	}
	return h.installed[iptables.ProtocolIPv4]
}

// Remove deletes all of the instance's rules, damaged ones too, and returns a line for each.
func (h *Hook) Remove(ctx context.Context) (removed []string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.convert(ctx); err != nil { // iptables can delete most other forms too
		h.log.WithError(err).Debug("cannot rewrite weft's rules in FORWARD before deleting them")
	}
	chains, err := h.chainsLocked(ctx)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, c := range chains {
		remove := func(rule []string, copies int) {
			err := c.clear(ctx, rule, copies)
			if err == nil && copies > 0 {
				removed = append(removed, c.name+" FORWARD "+strings.Join(rule, " "))
			}
			errs = append(errs, err)
		}
		remove(h.established.args(), c.established.copies)
		remove(h.onLink.args(), c.onLink.copies)
		remove(h.rule.args(), len(c.ours))
		remove(h.established.argsWithoutMark(), len(c.damaged(h.established)))
		remove(h.rule.argsWithoutMark(), len(c.damaged(h.rule)))
	}
	return removed, errors.Join(errs...)
}

// Present reports whether the rule is needed somewhere, and exists everywhere it is needed. needless means that no
// chain needs it, and none has it. gen is the generation of the kernel's nft tables, or 0. While gen stays the same and
// no legacy table exists (those have no generation), Present starts no program. Otherwise it first corrects what
// iptables-restore has made of the instance's rules, whether a network needs them or not.
func (h *Hook) Present(ctx context.Context, gen uint32) (present, needless bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if gen != 0 && gen == h.gen && !legacyInUse() {
		return h.present, h.needless, nil
	}
	h.gen, h.skipped = 0, false
	chains, err := h.correctedChainsLocked(ctx)
	if err != nil {
		return false, false, err
	}
	some, correct := false, true
	for _, c := range chains {
		some, correct = some || c.place > 0, correct && c.correct()
	}
	present, needless = some && correct, !some && correct
	h.misplaced = slices.ContainsFunc(chains, establishedMisplaced)
	if !h.skipped && !h.correctionFailed {
		h.gen, h.present, h.needless = gen, present, needless
	}
	return present, needless, nil
}

// legacyInUse reports whether a filter table of iptables-legacy exists or might exist.
func legacyInUse() bool {
	for _, names := range []string{"ip_tables_names", "ip6_tables_names"} {
		if exists, err := lists("/proc/thread-self/net/"+names, "filter"); exists || err != nil {
			return true
		}
	}
	return false
}

// chainsLocked reads the FORWARD chain of each variant in use.
func (h *Hook) chainsLocked(ctx context.Context) ([]forwardChain, error) {
	var chains []forwardChain
	for _, proto := range []iptables.Protocol{iptables.ProtocolIPv4, iptables.ProtocolIPv6} {
		tools, err := h.toolsLocked(proto)
		if err != nil {
			return nil, err
		}
		h.installed[proto] = true
		for _, t := range tools {
			if err := ctx.Err(); err != nil {
				return nil, fmt.Errorf("read FORWARD chains: %w", err)
			}
			lines, err := t.ipt.List("filter", "FORWARD")
			if err != nil {
				// Listing fails, for example, if nft created the table in a form that iptables cannot read.
				h.warnLocked(t.name, fmt.Errorf("list FORWARD: %w", err))
				continue
			}
			t.list = lines
			t.read(lines, h.rule.args())
			if len(t.ours) == 0 {
				h.installed[proto] = false
			}
			t.established = placeEstablished(lines, h.established.args(), h.rule.args())
			t.onLink = placeOnLinkRule(lines, h.onLink.args())
			chains = append(chains, t)
		}
	}
	h.onLinkSeen = []onLinkPlacement{}
	for _, c := range chains {
		h.onLinkSeen = append(h.onLinkSeen, c.onLink)
	}
	return chains, nil
}

// toolsLocked finds the programs for the variants in use.
func (h *Hook) toolsLocked(proto iptables.Protocol) ([]forwardChain, error) {
	name, names := "iptables", "ip_tables_names"
	if proto == iptables.ProtocolIPv6 {
		name, names = "ip6tables", "ip6_tables_names"
	}
	used, err := lists("/proc/thread-self/net/"+names, "filter")
	if errors.Is(err, fs.ErrPermission) {
		used = true // under rootless Docker, the file belongs to the real host's root
	} else if err != nil {
		return nil, err
	}
	nft, legacy := h.find(name+"-nft"), h.find(name+"-legacy")
	if plain := h.find(name); plain != "" && nft == "" && legacy == "" {
		// For a program without a variant in its name, the target of its symlink decides. Before there were variants,
		// iptables was the one now called legacy.
		if real, err := filepath.EvalSymlinks(plain); err == nil && strings.Contains(filepath.Base(real), "nft") {
			nft = plain
		} else {
			legacy = plain
		}
	}
	if nft == "" && legacy == "" {
		h.warnLocked(name, errors.New("not installed; a firewall that drops forwarded packets will drop those of containers too"))
		return nil, nil
	}
	if !used {
		legacy = "" // listing a legacy table would create it
	} else if legacy == "" {
		h.warnLocked(name+"-legacy", errors.New("not installed, but its tables are in use"))
	}
	var tools []forwardChain
	for _, path := range []string{nft, legacy} {
		if path == "" {
			continue
		}
		ipt := h.tools[path]
		if ipt == nil {
			if ipt, err = iptables.New(iptables.IPFamily(proto), iptables.Path(path), iptables.Timeout(hookWait)); err != nil {
				h.warnLocked(path, err)
				continue
			}
			h.tools[path] = ipt
		}
		tools = append(tools, forwardChain{ipt: ipt, name: filepath.Base(path), nft: path == nft})
	}
	return tools, nil
}

// find returns the path of a program, or "" if it is missing.
func (h *Hook) find(name string) string {
	for _, dir := range h.dirs {
		if p, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
			return p
		}
	}
	if p, err := exec.LookPath(name); err == nil {
		return p
	}
	return ""
}

// lists reports whether a file has a line with only this word.
func lists(file, word string) (bool, error) {
	b, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil // the kernel has not loaded legacy iptables
	}
	if err != nil {
		return false, fmt.Errorf("read tables in use: %w", err)
	}
	return slices.Contains(strings.Fields(string(b)), word), nil
}

// warnLocked logs once why a program cannot be used.
func (h *Hook) warnLocked(what string, err error) {
	h.skipped = true
	if !h.warned[what] {
		h.warned[what] = true
		h.log.WithError(err).WithField("program", what).Warn("cannot use iptables")
	}
}

// read fills in the chain from the output of iptables -S FORWARD.
func (c *forwardChain) read(lines, ours []string) {
	needed, pos := false, 0
	var others []string // the chain's rules except weft's
	for _, l := range lines {
		if policy, ok := strings.CutPrefix(l, "-P FORWARD "); ok {
			needed = needed || policy != "ACCEPT"
			continue
		}
		rule, ok := strings.CutPrefix(l, "-A FORWARD ")
		if !ok {
			continue
		}
		pos++
		if isHookRule(rule, ours) {
			c.ours = append(c.ours, pos)
			continue
		}
		needed = needed || mayDrop(rule)
		others = append(others, rule)
	}
	if !needed {
		return
	}
	c.place = slices.Index(others, "-j DOCKER-USER") + 2 // weft's rule belongs right after the jump to DOCKER-USER, or first if there is none
	// The engine's isolation must remain: packets from its networks to weft's are marked too.
	for i := c.place - 1; i < len(others); i++ {
		if slices.Contains(engineIsolation, others[i]) {
			c.place = i + 2
		} else if mayDrop(others[i]) {
			break
		}
	}
	c.place = max(c.place, lastKillSwitch(others)+1)
	// A later position for weft's rule is correct too if no rule in between can drop weft's packets. The engine's
	// chains drop only packets from or to its bridges, and the engine inserts its jumps above weft's rule whenever it
	// starts.
	// Upstream: Docker 29.6.0: daemon/libnetwork/iptables/iptables.go, EnsureJumpRule.
	for c.after = c.place; c.after <= len(others); c.after++ {
		r := others[c.after-1]
		if mayDrop(r) && !strings.HasPrefix(iptrule.Parse(r).Value("-j"), "DOCKER") {
			break
		}
	}
}

// correct reports whether the chain has weft's rule once and at a correct position, or lacks it if it is not needed.
func (c *forwardChain) correct() bool {
	if c.place == 0 {
		return len(c.ours) == 0
	}
	return len(c.ours) == 1 && c.place <= c.ours[0] && c.ours[0] <= c.after
}

// insert adds a rule at a position counted from 1. If the kernel refuses the xt form, as without xt_mark, the program
// writes the form that it prefers. The next conversion then logs the reason.
func (c *forwardChain) insert(ctx context.Context, at int, rule acceptRule) error {
	if c.nft && nftForwardOf(c.ipt.Proto()).insert(ctx, at, rule) == nil {
		return nil
	}
	if err := c.ipt.Insert("filter", "FORWARD", at, rule.args()...); err != nil {
		return fmt.Errorf("%s: insert rule into FORWARD: %w", c.name, err)
	}
	return nil
}

// clear deletes the copies of a rule of weft's from the chain, by content and not by number: the numbers may have
// changed.
func (c *forwardChain) clear(ctx context.Context, ours []string, copies int) error {
	for range copies {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("%s: delete rule from FORWARD: %w", c.name, err)
		}
		err := c.ipt.Delete("filter", "FORWARD", ours...)
		if e := (*iptables.Error)(nil); errors.As(err, &e) && e.IsNotExist() {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: delete rule from FORWARD: %w", c.name, err)
		}
	}
	return nil
}

func isHookRule(rule string, ours []string) bool {
	return strings.ReplaceAll(rule, `"`, "") == strings.Join(ours, " ")
}

// mayDrop reports whether a rule, or a chain to which it leads, could drop a packet.
func mayDrop(rule string) bool {
	return !slices.Contains([]string{"", "ACCEPT", "RETURN", "LOG", "NFLOG", "MARK", "CONNMARK"}, iptrule.Parse(rule).Target())
}
