//go:build e2e

package adminrules

import "fmt"

// place is a chain, and an end of it.
type place struct {
	table, chain string // of iptables; both are empty for a chain of nftables
	hook         string
	nat          bool
	priority     int // in nftables
	last         bool
}

func (p place) isNft() bool { return p.table == "" }

func (p place) seesInterface(flag string) bool {
	if flag == "-i" {
		return p.hook != "output" && p.hook != "postrouting"
	}
	return p.hook != "prerouting" && p.hook != "input"
}

// places returns both ends of every built-in chain of iptables and of Docker's chains, and chains of nftables at the
// usual priorities.
func places() (list []place) {
	hooks := map[string]string{"PREROUTING": "prerouting", "INPUT": "input", "FORWARD": "forward", "OUTPUT": "output", "POSTROUTING": "postrouting"}
	for _, t := range []struct {
		name, dockersHook string
		chains            []string
	}{
		{"filter", "forward", []string{"DOCKER", "DOCKER-USER", "DOCKER-FORWARD", "DOCKER-CT", "DOCKER-BRIDGE", "DOCKER-INTERNAL", "FORWARD", "INPUT", "OUTPUT"}},
		{"nat", "prerouting", []string{"DOCKER", "PREROUTING", "INPUT", "OUTPUT", "POSTROUTING"}},
		{"mangle", "", []string{"PREROUTING", "INPUT", "FORWARD", "OUTPUT", "POSTROUTING"}},
		{"raw", "", []string{"PREROUTING", "OUTPUT"}},
		{"security", "", []string{"INPUT", "FORWARD", "OUTPUT"}},
	} {
		for _, chain := range t.chains {
			hook, builtIn := hooks[chain]
			if !builtIn {
				hook = t.dockersHook
			}
			first := place{table: t.name, chain: chain, hook: hook, nat: t.name == "nat"}
			last := first
			last.last = true
			list = append(list, first, last)
		}
	}
	for _, c := range []struct {
		hook       string
		nat        bool
		priorities []int
	}{
		{"prerouting", false, []int{-300, -150, 0}}, {"forward", false, []int{-150, -1, 0, 10}}, {"postrouting", false, []int{-150, 0}},
		{"input", false, []int{0}}, {"output", false, []int{0}},
		{"prerouting", true, []int{-110, -100, -90}}, {"postrouting", true, []int{90, 100, 110}},
	} {
		for _, priority := range c.priorities {
			list = append(list, place{hook: c.hook, nat: c.nat, priority: priority})
		}
	}
	return list
}

// phrase is a match or a target, for iptables and for nftables. Its variables are those of [Site.script].
type phrase struct {
	kind          string // A rule has at most one match of a kind.
	iptables, nft string
}

var newConnection = phrase{"state", "-m conntrack --ctstate NEW", "ct state new"}

// Each match holds for both networks, or for neither, unless it names their bridges.
var matches = []phrase{
	{"-i", "-i lan0", "iifname lan0"},
	{"-i", "! -i lan0", "iifname != lan0"},
	{"-i", "-i br-+", "iifname br-*"},
	{"-o", "-o lan0", "oifname lan0"},
	{"-o", "! -o lan0", "oifname != lan0"},
	{"-o", "-o br-+", "oifname br-*"},
	{"-o", "-o wfb+", "oifname wfb*"},
	{"-s", "-s $CLIENT", "$IP saddr $CLIENT"},
	{"-s", "! -s $CLIENT", "$IP saddr != $CLIENT"},
	{"-s", "-s $NETWORKS", "$IP saddr $NETWORKS"},
	{"-s", "-s $OTHER", "$IP saddr { $OTHER, $CLIENT }"},
	{"-s", "-m set --match-set clients-$IP src", "$IP saddr @clients-$IP"},
	{"-s", "-m set ! --match-set clients-$IP src", "$IP saddr != @clients-$IP"},
	{"-d", "-d $LAN", "$IP daddr $LAN"},
	{"-d", "-d $NETWORKS", "$IP daddr $NETWORKS"},
	{"-d", "! -d $NETWORKS", "$IP daddr != $NETWORKS"},
	{"-d", "-m set --match-set clients-$IP dst", "$IP daddr @clients-$IP"},
	{"port", "-p tcp --dport 8080:8081", "tcp dport 8080-8081"},
	{"port", "-p tcp --dport 80", "tcp dport 80"},
	{"port", "-p tcp --sport 80", "tcp sport 80"},
	{"port", "-p tcp -m multiport ! --dports 22,80", "tcp dport != { 22, 80 }"},
	{"port", "-p tcp -m conntrack --ctorigdstport 8080:8081", "meta l4proto tcp ct original proto-dst 8080-8081"},
	newConnection,
	{"state", "-m state --state ESTABLISHED,RELATED", "ct state established,related"},
	{"state", "-m conntrack --ctstate DNAT", "ct status dnat"},
	{"state", "-m conntrack --ctdir REPLY", "ct direction reply"},
	{"addrtype", "-m addrtype --dst-type LOCAL", "fib daddr type local"},
	{"addrtype", "-m addrtype ! --dst-type LOCAL", "fib daddr type != local"},
	{"mark", "-m mark --mark 0", "meta mark 0"},
	{"mark", "-m mark ! --mark 0", "meta mark != 0"},
}

// markers set a mark, and markMatches ask for it.
var (
	markers = []phrase{
		{"mark", "-j MARK --set-mark 1", "meta mark set 1"},
		{"mark", "-j MARK --set-mark 1/0xff", "meta mark set meta mark | 1"},
		{"connmark", "-j CONNMARK --set-mark 1", "ct mark set 1"},
	}
	markMatches = map[string][]phrase{
		"mark": {
			{"mark", "-m mark --mark 1", "meta mark 1"},
			{"mark", "-m mark ! --mark 1", "meta mark != 1"},
			{"mark", "-m mark --mark 1/0xff", "meta mark & 0xff == 1"},
		},
		"connmark": {
			{"connmark", "-m connmark --mark 1", "ct mark 1"},
			{"connmark", "-m connmark ! --mark 1", "ct mark != 1"},
		},
	}
	saveMark    = phrase{"", "-j CONNMARK --save-mark", "ct mark set meta mark"}
	restoreMark = phrase{"", "-j CONNMARK --restore-mark", "meta mark set ct mark"}

	accept = phrase{"", "-j ACCEPT", "accept"}
	drop   = phrase{"", "-j DROP", "drop"}
	back   = phrase{"", "-j RETURN", "return"}
)

// blockers returns the targets that keep a connection from its usual way at a place.
func (p place) blockers() []phrase {
	switch {
	case !p.nat && p.table == "filter":
		return []phrase{drop, {"", "-j REJECT", ""}, {"", "-j BANNED", ""}}
	case !p.nat:
		return []phrase{drop}
	case p.hook == "prerouting", p.hook == "output":
		return []phrase{
			{"tcp", fmt.Sprint("-j REDIRECT --to-ports ", decoyPort), fmt.Sprint("redirect to :", decoyPort)},
			{"tcp", "-j DNAT --to-destination $DECOY", "dnat $IP to $DECOY"},
		}
	}
	return []phrase{{"", "-j SNAT --to-source $SECOND", "snat $IP to $SECOND"}}
}

// targets returns all that a place allows.
func (p place) targets() []phrase {
	list := append(p.blockers(), p.blockers()...) // These are the most interesting.
	list = append(list, accept, back)
	switch {
	case p.nat && p.hook == "postrouting":
		return append(list, phrase{"", "-j MASQUERADE", "masquerade"})
	case p.table == "raw", p.priority == -300:
		return append(list, phrase{"", "-j CT --notrack", "notrack"})
	case p.nat:
		return list
	}
	return append(list, markers[0], restoreMark)
}
