package policy

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
)

// Limits of the user's input. The number of kernel elements grows with the number of rules, and with the square of the
// number of groups.
const (
	maxRules  = 2048
	maxGroups = 8  // of one container
	maxName   = 63 // bytes of a group's name
)

const example = "web -> db tcp 5432"

// words has the keywords that may stand for a side of a rule instead of a group.
var words = map[string]Kind{"*": KindMembers, "any": KindAny, "host": KindHost, "internet": KindInternet, "lan": KindLAN}

// protocols have ports, except icmp.
var protocols = map[string]datapath.Proto{"tcp": datapath.TCP, "udp": datapath.UDP, "sctp": datapath.SCTP, "icmp": ICMP}

var protocolNames = []string{"tcp", "udp", "sctp", "icmp"}

// ParseRules reads rules with semicolons or new lines between them. A # starts a comment, which ends with its line.
// Rules are case-insensitive, because the engine's command line converts options to lower case.
func ParseRules(text string) ([]Rule, error) {
	var rules []Rule
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		for part := range strings.SplitSeq(line, ";") {
			if part = strings.TrimSpace(part); part == "" {
				continue
			}
			r, err := parseRule(part)
			if err != nil {
				return nil, fmt.Errorf("rule %q: %w", clip(part), err)
			}
			if rules = append(rules, r); len(rules) > maxRules {
				return nil, fmt.Errorf("more than %d rules; use fewer, or larger groups", maxRules)
			}
		}
	}
	if len(rules) == 0 {
		return nil, errors.New("no rule; write one as " + example)
	}
	return rules, nil
}

func parseRule(text string) (r Rule, err error) {
	from, to, arrow := strings.Cut(strings.ToLower(text), "->")
	if !arrow {
		return r, errors.New("no arrow; write who sends, -> and who receives, as " + example)
	}
	var rest []string
	if r.From, rest, err = parsePeers(fields(from)); err != nil {
		return r, err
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
	if !slices.ContainsFunc(r.From, Peer.hasMembers) && !slices.ContainsFunc(r.To, Peer.hasMembers) {
		return r, errors.New("neither side is a group of the network; write one, or * for all its containers")
	}
	return r, nil
}

// fields splits words at spaces, and makes each comma a word.
func fields(s string) []string { return strings.Fields(strings.ReplaceAll(s, ",", " , ")) }

// parsePeers reads one or several Peers, and returns the words after them.
func parsePeers(list []string) (peers []Peer, rest []string, err error) {
	for {
		if len(list) == 0 || list[0] == "," {
			return nil, nil, errors.New("a side is empty; write a group there, or any for everybody, as " + example)
		}
		var p Peer
		if list[0] == "lan" && len(list) > 1 && strings.ContainsAny(list[1], "./:") {
			list = list[1:]
			if p, err = parseNet(list[0]); err != nil {
				return nil, nil, err
			}
			if !Private(p.Net.Addr()) {
				return nil, nil, fmt.Errorf("%s is not on a LAN; write it without lan", p.Net)
			}
		} else if p, err = parsePeer(list[0]); err != nil {
			return nil, nil, err
		}
		if !slices.Contains(peers, p) {
			peers = append(peers, p)
		}
		if len(peers) > maxNets {
			return nil, nil, fmt.Errorf("more than %d groups and subnets on one side; use fewer, or larger ones", maxNets)
		}
		if list = list[1:]; len(list) == 0 || list[0] != "," {
			return peers, list, nil
		}
		list = list[1:]
	}
}

func parsePeer(word string) (Peer, error) {
	if k, ok := words[word]; ok {
		return Peer{Kind: k}, nil
	}
	if strings.ContainsAny(word, "/:") || isAddr(word) {
		return parseNet(word)
	}
	if err := checkGroup(word); err != nil {
		return Peer{}, err
	}
	return Peer{Kind: KindGroup, Group: word}, nil
}

func isAddr(word string) bool {
	_, err := netip.ParseAddr(word)
	return err == nil
}

func parseNet(word string) (Peer, error) {
	p, err := netip.ParsePrefix(word)
	if a, aerr := netip.ParseAddr(word); aerr == nil && a.Zone() == "" {
		p, err = netip.PrefixFrom(a, a.BitLen()), nil
	}
	switch {
	case err != nil || p.Addr().Is4In6():
		return Peer{}, fmt.Errorf("%q is not a subnet; write it as 192.168.1.0/24", clip(word))
	case p != p.Masked():
		return Peer{}, fmt.Errorf("%s has bits outside its mask; write %s", p, p.Masked())
	}
	return Peer{Kind: KindNet, Net: p}, nil
}

// ParseGroups reads the groups of a container, with commas between them, and sorts them.
func ParseGroups(text string) ([]string, error) {
	var groups []string
	for g := range strings.SplitSeq(strings.ToLower(text), ",") {
		g = strings.TrimSpace(g)
		if err := checkGroup(g); err != nil {
			return nil, err
		}
		groups = append(groups, g)
	}
	slices.Sort(groups)
	if groups = slices.Compact(groups); len(groups) > maxGroups {
		return nil, fmt.Errorf("%d groups are too many; a container has at most %d", len(groups), maxGroups)
	}
	return groups, nil
}

// checkGroup accepts letters, digits, and - _ . inside. Words of the grammar and addresses mean
// something else in a rule.
func checkGroup(name string) error {
	if _, ok := words[name]; ok || slices.Contains(protocolNames, name) {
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

// parsePorts reads "tcp 80,443,8000-8100 udp 53 icmp".
func parsePorts(list []string) (ports []Ports, err error) {
	for len(list) > 0 {
		name := list[0]
		proto, ok := protocols[name]
		if !ok {
			return nil, notAProtocol(name)
		}
		if list = list[1:]; len(list) == 0 || !startsPort(list[0]) {
			ports = append(ports, Ports{Proto: proto, Last: 65535})
			continue
		}
		if proto == ICMP {
			return nil, fmt.Errorf("icmp has no ports; remove %q", clip(list[0]))
		}
		for {
			p, err := parsePort(proto, list[0])
			if err != nil {
				return nil, err
			}
			ports = append(ports, p)
			if list = list[1:]; len(list) == 0 || list[0] != "," {
				break
			}
			if list = list[1:]; len(list) == 0 {
				return nil, errors.New("a comma at the end; remove it, or write a port after it")
			}
		}
	}
	return ports, nil
}

func startsPort(word string) bool { return word == "," || word[0] >= '0' && word[0] <= '9' }

func notAProtocol(word string) error {
	if startsPort(word) {
		return fmt.Errorf("port %q without a protocol; write it as tcp %s", clip(word), clip(strings.Trim(word, ",")))
	}
	if near := plugin.Nearest(word, protocolNames); near != "" {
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
	if v = strings.ToLower(v); !slices.Contains(all, v) {
		return "", choice(v, all)
	}
	return Egress(v), nil
}

// ParseDefault reads the value of the option policy.
func ParseDefault(v string) (closed bool, err error) {
	switch strings.ToLower(v) {
	case "closed":
		return true, nil
	case "open":
		return false, nil
	}
	return false, choice(v, []string{"open", "closed"})
}

func choice(v string, valid []string) error {
	if near := plugin.Nearest(strings.ToLower(v), valid); near != "" {
		return fmt.Errorf("%q is not valid; did you mean %q?", clip(v), near)
	}
	return fmt.Errorf("%q is not valid; write one of %s", clip(v), strings.Join(valid, ", "))
}

// clip shortens user input for an error message.
func clip(s string) string { return strings.ToValidUTF8(s[:min(len(s), 80)], "?") }
