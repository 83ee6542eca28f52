package hoststatus

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/terminal"
)

// removedPrefix starts the log line of an object that a repair has removed.
const removedPrefix = "not wanted, removed: "

// repairKinds maps the log lines of a repair to the objects that they concern. The first match applies. A pattern's
// group captures the name of an interface.
var repairKinds = []struct {
	pattern lazyregexp.Regexp
	object  string
}{
	{lazyregexp.New(`^nft `), "firewall rules"},
	{lazyregexp.New(`^ip6?tables`), "rules in the firewall's FORWARD chain"},
	{lazyregexp.New(`^sysctl |^\S+: accept_ra=`), "kernel settings for forwarding"},
	{lazyregexp.New(`^route |^\S+: route to `), "routes"},
	{lazyregexp.New(`^rule |: routing rule `), "routing rules"},
	{lazyregexp.New(`^neigh |^bridge fdb |: \d+ (?:neighbors|forwarding entries)$`), "forwarding entries for containers"},
	{lazyregexp.New(`^tc |^veth \S+: (?:\d+ bit/s|redirected to )`), "rate limits"},
	{lazyregexp.New(`^listen `), "listeners for published ports"},
	{lazyregexp.New(`^ovs port (\S+)`), "Open vSwitch port"},
	{lazyregexp.New(`^link (?:add link \S+ name|add|set) (\S+)`), "interface"},
	{lazyregexp.New(`^(?:addr add \S+|bridge link set) dev (\S+)`), "interface"},
	{lazyregexp.New(`^link show (\S+)`), "settings of interface"},
	{lazyregexp.New(`^(?:bridge|veth|vxlan|macvlan|ipvlan|vlan|dummy) (\S+): `), "interface"},
}

// RepairSummary describes the most recent repair in words, with one line for each interface or kind of object.
func (d Host) RepairSummary() []string {
	owners := d.interfaceOwners()
	seen := map[string]bool{}
	sentences := each(d.Drift.Repaired, func(line string) string { return describeRepair(line, owners) })
	return slices.DeleteFunc(sentences, func(sentence string) bool {
		repeated := seen[sentence]
		seen[sentence] = true
		return repeated
	})
}

// describeRepair puts a log line into words. It returns a line of an unknown kind unchanged.
func describeRepair(line string, owners map[string]string) string {
	change, removed := strings.CutPrefix(line, removedPrefix)
	for _, kind := range repairKinds {
		match := kind.pattern().FindStringSubmatch(change)
		if match == nil {
			continue
		}
		object := kind.object
		if len(match) > 1 {
			link := match[1]
			object += " " + link
			if owners[link] != "" {
				object += " of " + owners[link]
			}
		}
		if removed {
			return "removed stale " + object
		}
		return "restored " + object
	}
	return line
}

// interfaceOwners maps the names of interfaces to their network or container, or to "" if networks share one.
func (d Host) interfaceOwners() map[string]string {
	names := d.displayNames()
	owners := map[string]string{}
	for _, e := range d.Endpoints {
		owners[e.Link] = names.Replace("endpoint " + terminal.Short(e.ID))
	}
	for _, n := range d.Networks {
		if _, shared := owners[n.Link]; shared {
			owners[n.Link] = ""
			continue
		}
		owners[n.Link] = names.Replace("network " + terminal.Short(n.ID))
	}
	return owners
}
