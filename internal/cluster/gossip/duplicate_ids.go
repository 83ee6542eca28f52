package gossip

import (
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/weftnet/weft/internal/cluster"
)

// duplicatePause is how long two members may share an ID before that is reported: they may be one host, at its previous
// and at its current address.
const duplicatePause = 15 * time.Second

// duplicate is a member with this host's ID.
type duplicate struct {
	addr  string
	name  string
	since time.Time
}

// duplicatesLocked returns a warning for each ID that several hosts have, this host included; mu is held.
func (g *Gossip) duplicatesLocked() (list []cluster.Warning) {
	for _, name := range slices.Sorted(maps.Keys(g.duplicates)) {
		if t := g.duplicates[name]; time.Since(t.since) > duplicatePause {
			list = append(list, cluster.DuplicateIDWarning(g.id, t.since, []string{place(g.name, g.bind.Addr().String()), place(t.name, t.addr)}))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(g.peers)) {
		p := g.peers[id]
		var places []string
		var since time.Time // when the second member with this ID joined
		for _, n := range p.nodes {
			if came := p.came[n.Name]; time.Since(came) > duplicatePause {
				places = append(places, place(nameOf(n, p.name), addrOf(n).Addr().String()))
				if came.After(since) {
					since = came
				}
			}
		}
		if len(places) > 1 {
			list = append(list, cluster.DuplicateIDWarning(id, since, places))
		}
	}
	return list
}

func place(name, addr string) string { return name + " at " + addr }

// nameOf returns the host name of a member.
func nameOf(n memberlist.Node, otherwise string) string {
	if m, ok := parseMeta(&n); ok {
		return m.Name
	}
	return otherwise
}
