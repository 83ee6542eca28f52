package rulediff

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/iptrule"
)

// remedy returns a command that gives a rule the effect which it has with Docker, and what that command does. If there
// is none, it returns what to do instead.
func (c *comparison) remedy(x finding) (advice, command string) {
	switch x.cause {
	case comparesMark, clearsMark:
		return maskedReplacement(x.rule)
	case inDockersChain:
		return c.copyFromDockersChain(x)
	case lateForNAT:
		return c.earlierNAT(x)
	case belowHook:
		return "put the rule into the chain FORWARD of the table mangle", ""
	case exemptsFromDNAT:
		return "filter these connections in " + userChain + " instead", ""
	case unpublishedPort:
		return c.closeForwardedPort(x)
	case onlyWithWeft:
		return "unless that is meant, exempt " + c.network.Weft.pattern() + " from the rule", ""
	case chainPolicy:
		if x.opens() {
			return "to let the host's firewall decide, give the network the option host_firewall=true", ""
		}
	default:
	}
	return "", ""
}

// copyFromDockersChain returns the same rule for DOCKER-USER. If it has exceptions above it, the copies go to the table
// mangle: an ACCEPT in DOCKER-USER would skip the administrator's other rules there.
func (c *comparison) copyFromDockersChain(x finding) (advice, command string) {
	const move = "move the rule to " + userChain
	r, t := x.rule, x.rule.chain.table
	if !x.opens() && r.verdict != unknown && len(r.marks) == 0 || r.chain.table.chain(userChain) == nil {
		return move, ""
	}
	var exceptions []*rule
	for _, above := range r.chain.rules[:slices.Index(r.chain.rules, r)] {
		if above.owner == administrator && (above.verdict == accept || above.verdict == jump) {
			exceptions = append(exceptions, above)
		}
	}
	if len(exceptions) == 0 {
		return "to add it for weft's packets", shellLine(slices.Concat([]string{t.program, "-I"}, placeInUserChain(r), c.copyForWeft(r))...)
	}
	var commands []string
	for _, copied := range append(exceptions, r) {
		if copied.jumpTo != nil || copied.verdict == unknown {
			return move + ", with the rules above it", ""
		}
		commands = append(commands, shellLine(t.program, "-t", "mangle", "-A", "FORWARD")+" "+shellLine(dropInsteadOfReject(c.copyForWeft(copied))...))
	}
	return "to add it for weft's packets, with its exceptions", strings.Join(commands, " && ")
}

// placeInUserChain returns the top of DOCKER-USER, or for a rule that reads a mark, the place below those that write one.
func placeInUserChain(r *rule) []string {
	readsMark := slices.ContainsFunc(r.conditions, func(c condition) bool { return c.field.isMark() })
	for _, present := range slices.Backward(r.chain.table.chain(userChain).rules) {
		if readsMark && len(present.marks) > 0 {
			return []string{userChain, strconv.Itoa(present.number + 1)}
		}
	}
	return []string{userChain}
}

// copyForWeft returns the arguments of a rule in a chain of Docker's, so that it matches the same packets of weft's in
// an earlier chain. The chain DOCKER sees only new connections to containers.
func (c *comparison) copyForWeft(r *rule) []string {
	words := iptrule.Words(maskIptablesMarks(r.line))[2:]
	pattern := c.network.Weft.pattern()
	for i := 1; i < len(words); i++ {
		byName := condition{words: []string{strings.Replace(words[i], "+", "*", 1)}}
		if (words[i-1] == "-i" || words[i-1] == "-o") && byName.hasLink(c.network.Docker.Name) {
			words[i] = pattern
		}
	}
	target := slices.IndexFunc(words, func(word string) bool { return word == "-j" || word == "-g" })
	if r.verdict == back { // In a chain of Docker's, that leads past the rules that accept.
		words[target+1] = "DROP"
	}
	if r.chain.name == "DOCKER" {
		words = slices.Insert(words, target, "-m", "conntrack", "--ctstate", "NEW")
	}
	out := slices.Index(words, "-o")
	switch {
	case r.chain.name != "DOCKER":
	case out < 0:
		words = slices.Insert(words, 0, "-o", pattern)
	case out > 0 && words[out-1] == "!": // A rule has only one -o, and this one holds for weft's bridges.
		words = slices.Replace(words, out-1, out+2, "-o", pattern)
	}
	return words
}

// dropInsteadOfReject changes the target of a rule for the table mangle, which has no REJECT.
func dropInsteadOfReject(words []string) []string {
	if i := slices.Index(words, "REJECT"); i > 0 && words[i-1] == "-j" {
		return append(words[:i], "DROP")
	}
	return words
}

// closeForwardedPort returns a rule that drops what the administrator's rules in DOCKER-USER do not accept.
func (c *comparison) closeForwardedPort(x finding) (advice, command string) {
	t := c.firewall.dockersTable(c.family, "filter")
	if !x.opens() || t == nil || t.chain(userChain) == nil {
		return "", ""
	}
	place := []string{"-A", userChain}
	for _, r := range t.chain(userChain).rules {
		if r.verdict == back && len(r.conditions) == 0 {
			place = []string{"-I", userChain, strconv.Itoa(r.number)}
			break
		}
	}
	port := strconv.Itoa(int(x.sample.target.Port()))
	rule := []string{"-o", c.network.Weft.pattern(), "-p", x.sample.protocol, "-m", "conntrack", "--ctstate", "NEW", "--ctorigdstport", port, "-j", "DROP"}
	return "to keep it closed", shellLine(slices.Concat([]string{t.program}, place, rule)...)
}

// plainWord matches the words that a shell takes as they are.
var plainWord = regexp.MustCompile(`^([\w@%+=:,./-]+|!)$`)

// shellLine quotes the words of a command.
func shellLine(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = word
		if !plainWord.MatchString(word) {
			quoted[i] = fmt.Sprintf("'%s'", strings.ReplaceAll(word, "'", `'\''`))
		}
	}
	return strings.Join(quoted, " ")
}
