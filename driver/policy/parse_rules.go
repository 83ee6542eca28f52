package policy

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/input"
)

// These constants limit the user's input. The number of kernel elements grows with the number of rules, and with the
// square of the number of groups.
const (
	maxRules  = 2048
	maxGroups = 8  // the maximum number of groups per container
	maxName   = 63 // the maximum length of a group's name, in bytes
)

const example = "web -> db tcp 5432"

// words lists the keywords that may replace a group as the source or destination of a rule.
var words = map[string]Kind{"*": KindMembers, "any": KindAny, "host": KindHost, "internet": KindInternet, "lan": KindLAN}

// protocols maps the protocol names of rules to their numbers. All but icmp have ports.
var protocols = map[string]datapath.Proto{"tcp": datapath.TCP, "udp": datapath.UDP, "sctp": datapath.SCTP, "icmp": ICMP}

var protocolNames = []string{"tcp", "udp", "sctp", "icmp"}

var (
	errNoRule  = errors.New("no rule; write one as " + example)
	errNoGroup = errors.New("neither side is a group of the network; write one, or * for all its containers")
)

// ParseRules reads rules with semicolons or new lines between them. A # starts a comment, which ends with its line.
// Rules are case-insensitive, because the engine's command line converts options to lower case. An IPv4 range is returned
// as a group: see [ExpandRanges] and [Policy.WithDeniedRanges].
func ParseRules(text string) ([]Rule, error) {
	var rules []Rule
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		for part := range strings.SplitSeq(line, ";") {
			part = strings.TrimSpace(part)
			if part == "" {
				continue
			}
			r, err := parseRule(part)
			if err != nil {
				return nil, ruleError(part, err)
			}
			rules = append(rules, r)
			if len(rules) > maxRules {
				return nil, fmt.Errorf("more than %d rules; use fewer, or larger groups", maxRules)
			}
		}
	}
	if len(rules) == 0 {
		return nil, errNoRule
	}
	return rules, nil
}

// ruleError returns err with the rule's text. If the text has a typographic character, it reports that as the more
// likely cause.
func ruleError(text string, err error) error {
	if pasted := input.Typography(text); pasted != nil {
		return fmt.Errorf("rule %w", pasted)
	}
	return fmt.Errorf("rule %q: %w", clip(text), err)
}

// CheckComments returns an error if a comment in the value of allow or deny contains a rule. YAML joins the lines of a
// block that begins with >, so a comment in such a block swallows the rules after it. A line with exactly one rule
// after a # is accepted, because the user commented it out on purpose.
func CheckComments(text string) error {
	for line := range strings.Lines(text) {
		before, comment, _ := strings.Cut(line, "#")
		if !strings.Contains(comment, "->") {
			continue
		}
		rules, err := ParseRules(strings.TrimLeft(comment, "#"))
		turnedOff := strings.TrimSpace(before) == "" && err == nil && len(rules) == 1 && strings.Count(comment, "->") == 1
		if !turnedOff {
			return fmt.Errorf("the comment %q contains a rule, which has no effect there; "+
				"in YAML, begin the block with | instead of >, or remove -> from the comment",
				clip("#"+strings.TrimRight(comment, "\r\n")))
		}
	}
	return nil
}

func parseRule(text string) (r Rule, err error) {
	text = strings.TrimPrefix(text, "- ") // accept a rule written as a YAML list item
	text = strings.TrimSuffix(text, ",")
	from, to, arrow := strings.Cut(strings.ToLower(text), "->")
	switch {
	case !arrow:
		return r, errors.New("no arrow; write who sends, -> and who receives, as " + example)
	case strings.HasSuffix(from, "<"):
		return r, errors.New("a rule has one direction; write two, as web -> db; db -> web")
	case strings.Contains(to, "->"):
		return r, errors.New("several arrows; write a semicolon or a new line between rules, and in YAML begin the block with | instead of >")
	}
	var rest []string
	if r.From, rest, err = parsePeers(fields(from)); err != nil {
		return r, err
	}
	if first := fields(from)[0]; len(rest) > 0 && (first == "allow" || first == "deny") {
		return r, fmt.Errorf("%[1]q is not part of a rule; write the rule without that word, under the option %[1]s", first)
	}
	if len(rest) > 0 {
		return r, fmt.Errorf("%q before the arrow; write commas between groups, and ports at the end, as %s", clip(rest[0]), example)
	}
	if r.To, rest, err = parsePeers(fields(to)); err != nil {
		return r, err
	}
	if r.Ports, err = parsePorts(rest); err != nil {
		return r, err
	}
	if !r.concernsNetwork() {
		return r, errNoGroup
	}
	return r, nil
}

// fields splits words at spaces, and makes each comma a word. A port with its protocol, 80/tcp as in Docker or tcp/80,
// becomes the two words tcp and 80.
func fields(s string) []string {
	var list []string
	for word := range strings.FieldsSeq(strings.ReplaceAll(input.JoinRanges(s), ",", " , ")) {
		left, right, _ := strings.Cut(word, "/")
		switch {
		case left != "" && isProtocol(right):
			list = append(list, right, left)
		case right != "" && isProtocol(left):
			list = append(list, left, right)
		default:
			list = append(list, word)
		}
	}
	return list
}

func isProtocol(word string) bool { return slices.Contains(protocolNames, word) }

// parsePeers reads one or several Peers, and returns the words after them.
func parsePeers(list []string) (peers []Peer, rest []string, err error) {
	for {
		if len(list) == 0 || list[0] == "," {
			return nil, nil, errors.New("a side is empty; write a group there, or any for everybody, as " + example)
		}
		var more []Peer
		if list[0] == "lan" && len(list) > 1 && strings.ContainsAny(list[1], "./:") {
			list = list[1:]
			more, err = parseLANAddresses(list[0])
		} else {
			more, err = parsePeer(list[0])
		}
		if err != nil {
			return nil, nil, err
		}
		for _, p := range more {
			if !slices.Contains(peers, p) {
				peers = append(peers, p)
			}
		}
		if len(peers) > maxNets {
			return nil, nil, fmt.Errorf("more than %d groups and subnets on one side; use fewer, or larger ones", maxNets)
		}
		list = list[1:]
		if len(list) == 0 || list[0] != "," {
			return peers, list, nil
		}
		list = list[1:]
	}
}

// parsePeer parses one word of a rule's source or destination. Only an IPv6 range gives several Peers.
func parsePeer(word string) ([]Peer, error) {
	if k, ok := words[word]; ok {
		return []Peer{{Kind: k}}, nil
	}
	if isSitePattern(word) {
		return nil, fmt.Errorf("%q is a site, which no rule can name; write its addresses, "+
			"or list the allowed sites in the option egress_allow", clip(word))
	}
	if strings.ContainsAny(word, "/:") || isAddr(word) {
		return parseAddresses(word)
	}
	err := checkGroup(word)
	if err != nil && input.LooksLikeAddress(word) {
		return parseAddresses(word)
	}
	return []Peer{{Kind: KindGroup, Group: word}}, err
}

// parseLANAddresses reads the addresses after the word lan.
func parseLANAddresses(word string) ([]Peer, error) {
	peers, err := parseAddresses(word)
	for _, p := range peers {
		if !Private(p.Net.Addr()) {
			return nil, fmt.Errorf("%s is not on a LAN; write it without lan", p.Net)
		}
	}
	return peers, err
}

// parseAddresses reads an address, a subnet or a range.
func parseAddresses(word string) ([]Peer, error) {
	if with, err := netip.ParseAddrPort(word); err == nil {
		return nil, fmt.Errorf("%q has a port; write it as %s tcp %d", clip(word), with.Addr(), with.Port())
	}
	if group, port, _ := strings.Cut(word, ":"); checkGroup(group) == nil && isPort(port) {
		return nil, fmt.Errorf("%q has a port; write it as %s tcp %s", clip(word), group, clip(port))
	}
	subnets, err := input.Subnets(word)
	var peers []Peer
	for _, subnet := range subnets {
		peers = append(peers, Peer{Kind: KindNet, Net: subnet})
	}
	return peers, err
}

func isPort(word string) bool {
	_, err := parsePort(datapath.TCP, word)
	return err == nil
}

func isAddr(word string) bool {
	_, err := netip.ParseAddr(word)
	return err == nil
}

// ParseGroups reads the groups of a container, with commas or spaces between them, and sorts them.
func ParseGroups(text string) ([]string, error) {
	groups := input.Words(strings.ToLower(text))
	if len(groups) == 0 {
		return nil, checkGroup("")
	}
	for _, g := range groups {
		if err := checkGroup(g); err != nil {
			return nil, err
		}
	}
	slices.Sort(groups)
	groups = slices.Compact(groups)
	if len(groups) > maxGroups {
		return nil, fmt.Errorf("%d groups are too many; a container has at most %d", len(groups), maxGroups)
	}
	return groups, nil
}

// checkGroup accepts a group name of letters and digits, with - _ . inside. It rejects keywords and addresses, which
// mean something else in a rule.
func checkGroup(name string) error {
	if _, ok := words[name]; ok || isProtocol(name) {
		return fmt.Errorf("%q is a keyword in rules; choose another name for the group", name)
	}
	if isAddr(name) {
		return fmt.Errorf("%q is an address; choose a name for the group, such as web", name)
	}
	ok := name != "" && len(name) <= maxName
	for i, c := range []byte(name) {
		letter := c >= 'a' && c <= 'z' || c >= '0' && c <= '9'
		ok = ok && (letter || i > 0 && i < len(name)-1 && strings.IndexByte("-_.", c) >= 0)
	}
	if !ok {
		return fmt.Errorf("%q is not a group; write 1 to %d letters and digits, with - _ . between them, as web", clip(name), maxName)
	}
	return nil
}

// parsePorts reads "tcp 80,443,8000-8100 udp 53 icmp". Commas between ports and between protocols are optional.
func parsePorts(list []string) (ports []Ports, err error) {
	list = slices.DeleteFunc(list, func(word string) bool { return word == "," })
	for len(list) > 0 {
		proto, ok := protocols[list[0]]
		if !ok {
			return nil, notAProtocol(list[0])
		}
		list = list[1:]
		if len(list) == 0 || !startsPort(list[0]) {
			ports = append(ports, Ports{Proto: proto, Last: 65535})
			continue
		}
		if proto == ICMP {
			return nil, fmt.Errorf("icmp has no ports; remove %q", clip(list[0]))
		}
		for len(list) > 0 && startsPort(list[0]) {
			p, err := parsePort(proto, list[0])
			if err != nil {
				return nil, err
			}
			ports = append(ports, p)
			list = list[1:]
		}
	}
	return ports, nil
}

func startsPort(word string) bool { return word[0] >= '0' && word[0] <= '9' }

func notAProtocol(word string) error {
	if strings.HasPrefix(word, "-") {
		return fmt.Errorf("%q is not a protocol; write a range of ports without spaces, as 8000-8100", clip(word))
	}
	if startsPort(word) {
		return fmt.Errorf("port %q without a protocol; write it as tcp %s", clip(word), clip(word))
	}
	if near := input.Nearest(word, protocolNames); near != "" {
		return fmt.Errorf("%q is not a protocol; did you mean %q?", clip(word), near)
	}
	return fmt.Errorf("%q is not a protocol; write %s, or commas between groups", clip(word), strings.Join(protocolNames, ", "))
}

func parsePort(proto datapath.Proto, word string) (Ports, error) {
	low, high, ranged := strings.Cut(word, "-")
	first, err := strconv.ParseUint(low, 10, 16)
	last := first
	if err == nil && ranged {
		last, err = strconv.ParseUint(high, 10, 16)
	}
	if err != nil || first == 0 || last < first {
		return Ports{}, fmt.Errorf("%q is not a port; write 1 to 65535, or a range as 8000-8100", clip(word))
	}
	return Ports{Proto: proto, First: uint16(first), Last: uint16(last)}, nil
}

// ParseEgress reads the value of the option egress_policy.
func ParseEgress(v string) (Egress, error) {
	all := []string{string(EgressAny), string(EgressInternet), string(EgressLAN), string(EgressNone)}
	if !slices.Contains(all, input.Keyword(v)) {
		return "", choice(v, all)
	}
	return Egress(input.Keyword(v)), nil
}

// ParseDefault reads the value of the option policy.
func ParseDefault(v string) (closed bool, err error) {
	switch input.Keyword(v) {
	case "closed":
		return true, nil
	case "open":
		return false, nil
	}
	return false, choice(v, []string{"open", "closed"})
}

func choice(v string, valid []string) error {
	if err := input.Typography(v); err != nil {
		return err
	}
	if near := input.Nearest(strings.ToLower(v), valid); near != "" {
		return fmt.Errorf("%q is not valid; did you mean %q?", clip(v), near)
	}
	return fmt.Errorf("%q is not valid; write one of %s", clip(v), strings.Join(valid, ", "))
}

// clip shortens user input for an error message.
func clip(s string) string { return strings.ToValidUTF8(s[:min(len(s), 80)], "?") }
