package migrate

import (
	"context"
	"net/netip"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
)

// firewall has the rules of the host, except Docker's and weft's own.
type firewall struct {
	rules  []rule
	unread string // why rules may be missing, or ""
}

// rule is a rule of iptables or nftables, or a line with elements of an nftables set.
type rule struct {
	text    string
	shape   string // the text without the values of the matches
	matches []match
	permits bool // whether it is known not to block or divert the packets that it matches
}

// match is a condition of a rule, with either a prefix or an interface.
type match struct {
	prefix   netip.Prefix
	iface    string // a name, or its beginning and a wildcard
	negated  bool
	position int // the number of words of the shape before it, which the elements of a set share
}

// readFirewall reads the rules as the administrator's tools print them, so that a message can quote them.
func readFirewall(ctx context.Context, superuser bool) (f firewall) {
	if !superuser {
		return firewall{unread: "that needs root"}
	}
	output := func(name string, args ...string) string {
		program, found := findSystemProgram(name)
		if !found {
			return ""
		}
		out, err := program.Output(ctx, args...)
		if err != nil {
			f.unread = err.Error()
		}
		return string(out)
	}
	var saved strings.Builder
	for _, family := range []string{"iptables", "ip6tables"} {
		text := output(family+"-nft-save") + output(family+"-legacy-save")
		if text == "" {
			text = output(family + "-save")
		}
		f.rules = append(f.rules, parseIptables(family, text)...)
		saved.WriteString(text)
	}
	for line := range strings.Lines(output("nft", "list", "tables")) {
		table := strings.TrimSpace(strings.TrimPrefix(line, "table "))
		if !driversTable.MatchString(table) {
			text := output("nft", append([]string{"--stateless", "list", "table"}, strings.Fields(table)...)...)
			f.rules = append(f.rules, parseNftables(table, text, saved.String())...)
		}
	}
	return f
}

// findSystemProgram also looks in the directories that the PATH of cron lacks.
func findSystemProgram(name string) (program steps.Program, found bool) {
	for _, dir := range []string{"", "/usr/sbin/", "/sbin/"} {
		if path, err := exec.LookPath(dir + name); err == nil {
			return steps.Program{Name: path}, true
		}
	}
	return program, false
}

var (
	// driversTable matches the nftables tables of Docker and weft.
	driversTable = regexp.MustCompile(` (docker-bridges|weft([_.].*)?)$`)
	// iptablesTable matches the nftables tables that iptables uses.
	iptablesTable = regexp.MustCompile(`^ip6? (filter|nat|mangle|raw)$`)
	// dockersRule matches the iptables rules that Docker writes for a bridge.
	dockersRule = regexp.MustCompile(`^-A (` + strings.Join([]string{
		`DOCKER(-(BRIDGE|CT|FORWARD|INGRESS|INTERNAL|ISOLATION\S*))? .*`,
		`FORWARD -o [^ +]+ (-j DOCKER|-m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT)`,
		`FORWARD -i [^ +]+ (! )?-o [^ +]+ -j ACCEPT`,
		`PREROUTING -d \S+/(32|128) ! -i [^ +]+ (-p \w+ -m \w+ --dport \d+ )?-j DROP`,
		`PREROUTING -d \S+/(32|128) -i [^ +]+ -j ACCEPT`,
		`POSTROUTING (-s \S+ ! -o [^ +]+|-s \S+ -d \S+ -p .*|-o \S+ -m addrtype --src-type LOCAL) -j (MASQUERADE|SNAT .*)`,
	}, "|") + `)$`)
	// dropBetween matches the rule of Docker before 28 for enable_icc=false, if both interfaces are the same.
	dropBetween = regexp.MustCompile(`^-A FORWARD -i ([^ +]+) -o (\S+) -j DROP$`)
	ruleComment = regexp.MustCompile(` (-m comment --)?comment ("(\\.|[^"])*"|\S+)`)
	// permitting matches the verdicts that let a packet go on.
	permitting = regexp.MustCompile(`-j (ACCEPT|RETURN|LOG|NFLOG|MASQUERADE|SNAT|DNAT|TCPMSS)( |$)| (accept|return|masquerade|snat|dnat)( |$)`)
)

// parseIptables parses the output of iptables-save.
func parseIptables(program, text string) (list []rule) {
	place := program
	for line := range strings.SplitSeq(text, "\n") {
		if table, found := strings.CutPrefix(line, "*"); found {
			place = strings.TrimSuffix(program+" -t "+table, " -t filter")
		}
		between := dropBetween.FindStringSubmatch(line)
		ofDocker := dockersRule.MatchString(line) || between != nil && between[1] == between[2]
		if strings.HasPrefix(line, "-A ") && !ofDocker {
			list = append(list, parseRule(place+" "+line))
		}
	}
	return list
}

// parseNftables parses the output of nft list table. It leaves out the chains that iptables-save has printed in saved.
func parseNftables(table, text, saved string) (list []rule) {
	chain, skipped := "", false
	for line := range strings.SplitSeq(text, "\n") {
		words := strings.Fields(line)
		if len(words) == 3 && words[2] == "{" {
			chain = words[1]
			skipped = iptablesTable.MatchString(table) && strings.Contains(saved, "\n:"+chain+" ")
			continue
		}
		if skipped {
			continue
		}
		r := parseRule("nft " + table + " " + chain + ": " + strings.Join(words, " "))
		if table == "inet firewalld" { // Docker and weft install put their bridges into zones.
			r.matches = slices.DeleteFunc(r.matches, func(m match) bool { return m.iface != "" })
		}
		if len(r.matches) > 0 {
			list = append(list, r)
		}
	}
	return list
}

// parseRule finds the addresses and interfaces in a rule. An address range counts as its two ends.
func parseRule(text string) rule {
	bare := ruleComment.ReplaceAllString(text, "")
	r := rule{text: text, permits: permitting.MatchString(bare)}
	var shape []string
	previous, negated, inSet := "", false, false
	for word := range strings.FieldsSeq(strings.ReplaceAll(bare, ",", " ")) {
		first, last, _ := strings.Cut(word, "-")
		switch {
		case previous == "-i", previous == "-o", strings.HasPrefix(word, `"`):
			r.matches = append(r.matches, match{iface: strings.Trim(word, `"`), negated: negated, position: len(shape)})
		case parsePrefix(first).IsValid():
			r.matches = append(r.matches, match{prefix: parsePrefix(first), negated: negated, position: len(shape)})
			if last != "" {
				r.matches = append(r.matches, match{prefix: parsePrefix(last), negated: negated, position: len(shape)})
			}
		default:
			shape = append(shape, word)
		}
		inSet = word == "{" || inSet && word != "}"
		negated = word == "!" || word == "!=" || negated && (previous == "!" || inSet)
		previous = word
	}
	r.shape = strings.Join(shape, " ")
	return r
}

// hasInterface reports whether the match names an interface, exactly or with a wildcard.
func (m match) hasInterface(name string) bool {
	if start := strings.TrimRight(m.iface, "+*"); start != m.iface {
		return strings.HasPrefix(name, start)
	}
	return m.iface == name
}
