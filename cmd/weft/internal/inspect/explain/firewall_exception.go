package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// This file words the rule that lets one path past a drop in the administrator's own firewall rules.

// plainName matches the names of tables and chains that need quotes neither in a shell nor for nft.
var plainName = lazyregexp.New(`^[A-Za-z][\w.-]*$`)

// isIPtables reports whether iptables has made a chain. People who write nftables often name a table filter too, but
// its chains in lower case.
func isIPtables(s nettrace.Seen) bool {
	return (s.Family == "ip" || s.Family == "ip6") && slices.Contains([]string{"raw", "mangle", "filter", "security"}, s.Table) &&
		!slices.Contains([]string{"prerouting", "input", "forward", "output", "postrouting"}, s.Chain)
}

// iptablesFor returns the program and the flag for a chain's table.
func iptablesFor(s nettrace.Seen) string {
	if s.Table == "filter" {
		return s.Family + "tables"
	}
	return s.Family + "tables -t " + s.Table
}

// exceptionAdvice returns a clause with the rule that accepts only the probe's path in the chain that dropped it, or "".
func (w *pathCheck) exceptionAdvice(s nettrace.Seen) string {
	if !plainName().MatchString(s.Table) || !plainName().MatchString(s.Chain) || !slices.Contains([]string{"ip", "ip6", "inet"}, s.Family) {
		return ""
	}
	// Connection tracking knows the addresses before NAT, and the replies too. But it comes after the first chains.
	routed := w.passed(AtHost, s.Back, "forwarding", "receiving", "sent")
	_, published := w.publishedTarget()
	var command string
	switch {
	case isIPtables(s) && s.Table != "raw":
		command = w.iptablesException(s, "-m conntrack --ctorigsrc %s --ctorigdst %s", " --ctorigdstport %d")
	case isIPtables(s) && !s.Back:
		command = w.iptablesException(s, "-s %s -d %s", " --dport %d")
	case isIPtables(s):
		return ""
	case routed:
		command = w.nftException(s, "ct original ", " ct original proto-dst %d")
	case !s.Back && !published:
		command = w.nftException(s, "", " th dport %d")
	default:
		return ""
	}
	return fmt.Sprintf("; to let only this path pass, for whoever has the address %s, until the firewall is loaded again: %s", w.From.Addr, command)
}

// iptablesException returns the command of iptables with the formats of its matches for the addresses and the port.
func (w *pathCheck) iptablesException(s nettrace.Seen, addresses, port string) string {
	match := fmt.Sprintf(addresses, w.From.Addr, w.To.Addr)
	if w.Port != 0 {
		match += fmt.Sprintf(port, w.Port)
	}
	return fmt.Sprintf("%s -I %s -p %s %s -j ACCEPT", iptablesFor(s), s.Chain, w.ipProtocol(), match)
}

// nftException returns the command of nft with the prefix of its matches for addresses, and the format of that for the port.
func (w *pathCheck) nftException(s nettrace.Seen, prefix, port string) string {
	family := "ip"
	if w.To.Addr.Is6() {
		family = "ip6"
	}
	match := fmt.Sprintf("%s%s saddr %s %[1]s%[2]s daddr %[4]s", prefix, family, w.From.Addr, w.To.Addr)
	if w.Port != 0 {
		match += fmt.Sprintf(port, w.Port)
	}
	return strings.Join([]string{"nft insert rule", s.Family, s.Table, s.Chain, "meta l4proto", w.ipProtocol(), match, "accept"}, " ")
}

// ipProtocol returns the probe's protocol as iptables and nft write it.
func (f *Facts) ipProtocol() string {
	switch {
	case f.Port != 0:
		return f.proto()
	case f.To.Addr.Is6():
		return "icmpv6"
	}
	return "icmp"
}
