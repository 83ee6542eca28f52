package rulediff

import (
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/iptrule"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/remedy"
)

// remedy returns a command that gives a rule the effect which it has with Docker, and what that command does. If there
// is none, it returns what to do instead.
func (c *comparison) remedy(x finding) (advice, command string) {
	switch x.cause {
	case comparesMark, clearsMark:
		return maskedReplacement(x.rule)
	case marksAfterNAT:
		return "set the mark in the table mangle instead", ""
	case inDockersChain:
		return c.copyFromDockersChain(x)
	case lateForNAT:
		return c.earlierNAT(x)
	case belowHook:
		return copyFromForward(x)
	case exemptsFromDNAT:
		return "filter these connections in " + userChain + " instead", ""
	case filtersProxy:
		return "to keep such a port closed, publish it on 127.0.0.1", ""
	case belowExemptions:
		return "if the ports must answer only in the VPN, publish them on its address", ""
	case namesBridge:
		return c.copyForWeftsBridge(x)
	case admitsDirectAccess:
		return "let them use the host's address, or give the network the option " + plugin.OptionTrusted, ""
	case noRule:
		return "a restart of Docker writes its rules again, which may open ports", ""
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

// copyForWeftsBridge returns the command that applies a rule for Docker's bridge to weft's too.
func (c *comparison) copyForWeftsBridge(x finding) (advice, command string) {
	if x.base.hook == routing { // A routing rule has no wildcard.
		return "name the subnet instead", ""
	}
	pattern := c.network.Weft.pattern()
	command = c.firewall.listings.WidenCommand(x.rule.text, c.network.Docker.Name, pattern)
	if command == "" {
		return "make it cover " + pattern + " too", ""
	}
	return "to repeat it for " + pattern, command
}

// withWeftsBridge replaces Docker's bridge in the arguments of a rule of iptables.
func (c *comparison) withWeftsBridge(words []string) []string {
	for i := 1; i < len(words); i++ {
		byName := condition{words: []string{strings.Replace(words[i], "+", "*", 1)}}
		if (words[i-1] == "-i" || words[i-1] == "-o") && byName.hasLink(c.network.Docker.Name) {
			words[i] = c.network.Weft.pattern()
		}
	}
	return words
}

// copyFromDockersChain returns commands that repeat the administrator's rules of a chain, up to the last that weft's
// packets miss. They go to the end of DOCKER-USER, which is what precedes Docker's chains. They go to the table mangle if
// a RETURN in DOCKER-USER would skip them, or if an ACCEPT among them would skip the isolation of Docker's networks.
func (c *comparison) copyFromDockersChain(x finding) (advice, command string) {
	const purpose, move = "to repeat it for weft's packets", "move the rule to " + userChain
	t := x.rule.chain.table
	users := t.chain(userChain)
	if users == nil || !x.opens() && x.rule.verdict != unknown && len(x.rule.marks) == 0 {
		return move, ""
	}
	rules := c.rulesToCopy(x.rule.chain)
	if slices.ContainsFunc(rules, (*rule).readsMark) && marksInOtherChainOfDockers(x.rule.chain) {
		return move + ", below the rules that set its mark", ""
	}
	onlyForFilter := func(r *rule) bool { return r.jumpTo != nil || r.verdict == unknown }
	fitsMangle := !slices.ContainsFunc(rules, onlyForFilter) && !mayAccept(users.rules)
	fitsUserChain := !slices.ContainsFunc(users.rules, func(r *rule) bool { return r.verdict == goTo || r.verdict == back && len(r.conditions) > 0 })
	var commands []string
	for i, r := range rules {
		switch {
		case fitsMangle && (!fitsUserChain || mayAccept(rules)):
			commands = append(commands, shellLine(append([]string{t.program, "-t", "mangle", "-A", "FORWARD"}, dropInsteadOfReject(c.copyForWeft(r))...)...))
		case fitsUserChain:
			commands = append(commands, shellLine(append(appendToUserChain(users, i), c.copyForWeft(r)...)...))
		default:
			return move + ", above the rules there that return", ""
		}
	}
	return purpose, strings.Join(commands, " && ")
}

// rulesToCopy returns the administrator's rules of a chain of Docker's that can match the network's packets, up to the
// last one that a finding names.
func (c *comparison) rulesToCopy(from *chain) (list []*rule) {
	end := 0
	for _, x := range c.findings {
		end = max(end, slices.Index(from.rules, x.rule)+1)
	}
	forOtherBridge := func(cond condition) bool {
		return from.name == "DOCKER" && cond.field == outLink && cond.hasLink(c.network.Docker.Name) == cond.negated
	}
	for _, r := range from.rules[:end] {
		if r.owner == administrator && !slices.ContainsFunc(r.conditions, forOtherBridge) {
			list = append(list, r)
		}
	}
	return list
}

// marksInOtherChainOfDockers reports whether a mark may be set after DOCKER-USER, and outside a given chain.
func marksInOtherChainOfDockers(given *chain) bool {
	writesMark := func(r *rule) bool { return len(r.marks) > 0 }
	return slices.ContainsFunc(given.table.chains, func(c *chain) bool {
		return c != given && c.isDockers() && slices.ContainsFunc(c.rules, writesMark)
	})
}

// mayAccept reports whether any of the rules accepts, or leads to one that does.
func mayAccept(rules []*rule) bool {
	return leadsTo(rules, deepestJump, func(r *rule) bool { return r.verdict == accept })
}

// leadsTo reports whether any of the rules is a wanted one, or jumps to a chain that leads to one.
func leadsTo(rules []*rule, depth int, wanted func(*rule) bool) bool {
	return slices.ContainsFunc(rules, func(r *rule) bool {
		return wanted(r) || r.jumpTo != nil && depth > 0 && leadsTo(r.jumpTo.rules, depth-1, wanted)
	})
}

// appendToUserChain begins a command that adds a rule to the end of DOCKER-USER, after a number of other new ones. Before
// Docker 28.2, that chain ends with a RETURN.
func appendToUserChain(users *chain, earlier int) []string {
	for _, r := range users.rules {
		if r.verdict == back && len(r.conditions) == 0 {
			return []string{users.table.program, "-I", userChain, strconv.Itoa(r.number + earlier)}
		}
	}
	return []string{users.table.program, "-A", userChain}
}

// copyFromForward returns a command that repeats a DROP of FORWARD in the table mangle.
func copyFromForward(x finding) (advice, command string) {
	const move = "put the rule and its exceptions into the chain FORWARD of the table mangle"
	r := x.rule
	if r.verdict != drop || r.chain != x.base {
		return move, ""
	}
	isException := func(above *rule) bool { return above.owner == administrator && mayAccept([]*rule{above}) }
	if slices.ContainsFunc(r.chain.rules[:slices.Index(r.chain.rules, r)], isException) {
		return move, ""
	}
	return "to repeat it where weft's packets meet it", copyToMangle(r)
}

// copyToMangle returns a command that adds a rule for forwarded packets to the table mangle.
func copyToMangle(r *rule) string {
	words := dropInsteadOfReject(arguments(r.line))
	return shellLine(append([]string{r.chain.table.program, "-t", "mangle", "-A", "FORWARD"}, words...)...)
}

// DeleteFromForward returns the command that deletes a rule, which is written as iptables -S prints it after the chain.
func DeleteFromForward(program, rule string) string {
	return shellLine(append([]string{program, "-D", "FORWARD"}, iptrule.Words(rule)...)...)
}

// copyForWeft returns the arguments of a rule in a chain of Docker's, so that it matches the same packets of weft's in
// an earlier chain. The chain DOCKER sees only new connections to containers.
func (c *comparison) copyForWeft(r *rule) []string {
	words := c.withWeftsBridge(arguments(outsideQuotes(r.line, maskIptablesMarks)))
	pattern := c.network.Weft.pattern()
	target := slices.IndexFunc(words, func(word string) bool { return word == "-j" || word == "-g" })
	if target < 0 {
		target = len(words)
	}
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

// arguments returns the words of a rule of iptables, without its chain and its comments.
func arguments(line string) (words []string) {
	for _, o := range iptrule.Parse(line)[1:] {
		if o.Negated {
			words = append(words, "!")
		}
		words = append(words, o.Flag)
		words = append(words, iptrule.Words(strings.Join(o.Values, " "))...)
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

// closeForwardedPort returns a rule that drops the connections which a rule forwards, unless DOCKER-USER accepts them.
func (c *comparison) closeForwardedPort(x finding) (advice, command string) {
	advice = "drop them at the end of " + userChain
	t := c.firewall.dockersTable(c.family, "filter")
	if !x.opens() {
		return "", ""
	}
	forwarded := forwardedConnections(x)
	if t == nil || t.chain(userChain) == nil || forwarded == nil {
		return advice, ""
	}
	rule := slices.Concat([]string{"-o", c.network.Weft.pattern()}, forwarded, []string{"--ctstate", "NEW", "-j", "DROP"})
	return "to " + advice, shellLine(append(appendToUserChain(t.chain(userChain), 0), rule...)...)
}

// forwardedConnections returns the options of iptables that select the connections of a rule for DNAT by their original
// destination, or nil. They end within the match conntrack.
func forwardedConnections(x finding) (options []string) {
	for _, cond := range x.rule.conditions {
		switch {
		case cond.field == dstPort && (cond.negated || len(cond.numbers) > 1):
			return nil
		case cond.field == dstPort:
			ports := strconv.Itoa(int(cond.numbers[0].first))
			if cond.numbers[0].last > cond.numbers[0].first {
				ports += ":" + strconv.Itoa(int(cond.numbers[0].last))
			}
			return []string{"-p", x.sample.protocol, "-m", "conntrack", "--ctorigdstport", ports}
		case cond.field == dstAddr && !cond.negated && len(cond.addresses) == 1:
			if prefix, ok := cond.addresses[0].Prefix(); ok {
				options = []string{"-m", "conntrack", "--ctorigdst", prefix.String()}
			}
		}
	}
	return options
}

// shellLine quotes the words of a command.
func shellLine(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		switch {
		case word == "!": // Alone, it means nothing to a shell.
			quoted[i] = word
		case strings.TrimRight(word, ":,.") != word: // It would look like the end of a clause.
			quoted[i] = remedy.Quoted(word)
		default:
			quoted[i] = remedy.ShellWord(word)
		}
	}
	return strings.Join(quoted, " ")
}
