//go:build e2e

package adminrules

import (
	"fmt"
	"slices"
	"strings"
)

// dockersRule selects some of the rules that Docker writes for its network.
type dockersRule struct {
	table, chain, pattern string
	copyTo                []string // the chains into which a copy fits
}

var (
	forwardChains    = []string{"DOCKER-USER", "FORWARD", "DOCKER"}
	preroutingChains = []string{"PREROUTING", "DOCKER"}
)

var dockersRules = []dockersRule{
	{"nat", "DOCKER", "dport 8080", preroutingChains},
	{"nat", "DOCKER", "$BRIDGE.*DNAT", preroutingChains},
	{"nat", "PREROUTING", "DOCKER", []string{"PREROUTING"}},
	{"nat", "POSTROUTING", "$BRIDGE", []string{"POSTROUTING"}},
	{"filter", "DOCKER", "$BRIDGE.*ACCEPT", forwardChains},
	{"filter", "DOCKER", "$BRIDGE.*DROP", forwardChains},
	{"filter", "DOCKER-BRIDGE", "$BRIDGE", []string{"DOCKER-USER", "FORWARD"}},
	{"filter", "DOCKER-CT", "$BRIDGE", forwardChains},
	{"filter", "DOCKER-FORWARD", "$BRIDGE", forwardChains},
	{"filter", "FORWARD", "DOCKER-FORWARD", []string{"DOCKER-USER", "FORWARD"}},
	{"raw", "PREROUTING", "$BRIDGE", []string{"PREROUTING"}},
}

// narrowings are matches that any rule of Docker's can take in addition to its own.
var narrowings = []string{
	"-m iprange --src-range $CLIENT-$CLIENT",
	"-m iprange ! --src-range $CLIENT-$CLIENT",
	"-m iprange ! --dst-range $CLIENT-$CLIENT",
	"-m set --match-set clients-$IP src",
	"-m set --match-set clients-$IP dst",
	"-m conntrack --ctstate NEW",
}

func (r dockersRule) command(function string) string {
	return fmt.Sprintf(`%s %s %s "%s"`, function, r.table, r.chain, r.pattern)
}

// flushes are the beginnings of firewall scripts.
var flushes = [][]string{
	{"$IPTABLES -F", "$IPTABLES -t nat -F", "delete_dockers_chains filter", "delete_dockers_chains nat"},
	{"$IPTABLES -F", "$IPTABLES -t nat -F", "$IPTABLES -t raw -F", "delete_dockers_chains filter", "delete_dockers_chains nat"},
	{"$IPTABLES -F", "$IPTABLES -t nat -F"},
	{"$IPTABLES -F", "delete_dockers_chains filter"},
	{"$IPTABLES -F"},
	{"$IPTABLES -F FORWARD"},
	{"$IPTABLES -F DOCKER"},
	{"$IPTABLES -t nat -F"},
	{"$IPTABLES -t nat -F DOCKER"},
	{"$IPTABLES -t raw -F"},
}

// afterFlush has what such scripts go on with.
var afterFlush = []string{
	"$IPTABLES -P FORWARD ACCEPT",
	"$IPTABLES -A FORWARD -i br-+ -j ACCEPT; $IPTABLES -A FORWARD -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT",
	"$IPTABLES -t nat -A POSTROUTING -s $NETWORKS -o lan0 -j MASQUERADE",
	"$IPTABLES -A INPUT -i lan0 -p tcp --dport 8080:8081 -j DROP",
	"$IPTABLES -A INPUT -i lan0 -p tcp --dport 8080:8083 ! -s $CLIENT -j DROP",
}

// flush returns a firewall script that removes Docker's rules.
func (g generator) flush(place) []string {
	return append(slices.Clone(pick(g, flushes)), some(g, afterFlush)...)
}

// deleteOrNarrow changes some of Docker's rules in place.
func (g generator) deleteOrNarrow(p place) []string {
	r := pick(g, dockersRules)
	command := r.command("delete_rules")
	if g.IntN(2) == 0 {
		command = fmt.Sprintf(`%s "%s"`, r.command("narrow_rules"), pick(g, narrowings))
	}
	return append([]string{command}, some(g, g.single(p))...)
}

// copyRules repeats some of Docker's rules elsewhere, for all packets or for a part.
func (g generator) copyRules(p place) []string {
	r := pick(g, dockersRules)
	words := []string{pick(g, []string{"-I", "-A"}), pick(g, r.copyTo)}
	words = append(words, some(g, []string{pick(g, narrowings)})...)
	command := fmt.Sprintf(`%s "%s"`, r.command("copy_rules"), strings.Join(words, " "))
	return append([]string{command}, some(g, g.single(p))...)
}

// admit returns rules that open paths which Docker closes: to containers' own addresses, and between networks.
func (g generator) admit(place) []string {
	chain := pick(g, []string{"-I DOCKER-USER", "-I FORWARD", "-I DOCKER", "-I DOCKER-FORWARD"})
	match := pick(g, []string{"-s $CLIENT", "-s $OTHER", "-d $NETWORKS", "-s $NETWORKS", "-i lan0", "-p tcp --dport 81", ""})
	commands := []string{fmt.Sprintf("$IPTABLES %s %s -j ACCEPT", chain, match)}
	return append(commands, some(g, []string{fmt.Sprintf("$IPTABLES -t raw -I PREROUTING %s -j ACCEPT", match)})...)
}
