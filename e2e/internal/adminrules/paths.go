//go:build e2e

package adminrules

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// These are the names of the machines and containers. Each network that is compared has a server and a sibling.
const (
	host     = "host"
	client   = "client"   // is on the LAN, and has a route to the containers
	stranger = "stranger" // is on the LAN
	distant  = "distant"  // is behind the host's default route
	other    = "other"    // is on a third network, of Docker's
	server   = "server"
	sibling  = "sibling"
)

// entrance says at which address and port a connection looks for its server.
type entrance string

const (
	ownAddress  entrance = "at its own address"
	unpublished entrance = "at an unpublished port of its own address"
	published   entrance = "at its published port"
	forwarded   entrance = "at a port that only a rule forwards"
	gateway     entrance = "at the gateway"
)

// path is a connection, for either network.
type path struct {
	from, to  string
	entrance  entrance
	usualOpen bool // whether it works on a host without further rules
	family    int
}

func (p path) String() string {
	return fmt.Sprintf("%s to %s %s, by IPv%d", p.from, p.to, p.entrance, 4+2*p.family)
}

func paths() (list []path) {
	for family := range 2 {
		list = append(list, []path{
			{client, server, published, true, family},
			{stranger, server, published, true, family},
			{stranger, sibling, published, true, family},
			{distant, server, published, true, family},
			{other, server, published, true, family},
			{stranger, server, forwarded, false, family},
			{client, server, ownAddress, false, family},
			{client, server, unpublished, false, family},
			{other, server, unpublished, false, family},
			{server, client, ownAddress, true, family},
			{server, stranger, ownAddress, true, family},
			{server, distant, ownAddress, true, family},
			{sibling, stranger, ownAddress, true, family},
			{server, other, unpublished, false, family},
			{server, host, gateway, true, family},
			{server, sibling, ownAddress, true, family},
		}...)
	}
	return list
}

// reply says who has answered on a path, and whom it saw. It is zero if nobody did.
type reply struct{ server, source string }

// Replies has those of one network.
type Replies map[path]reply

// Comparison has the replies with both drivers.
type Comparison struct{ Docker, Weft Replies }

// NewComparison returns one without replies.
func NewComparison() Comparison { return Comparison{Replies{}, Replies{}} }

// Add takes the replies of a later probe.
func (rs Replies) Add(later Replies) { maps.Copy(rs, later) }

// Add takes the replies of a later probe.
func (c Comparison) Add(later Comparison) {
	c.Docker.Add(later.Docker)
	c.Weft.Add(later.Weft)
}

// isExempt reports whether a difference is one of the harmless ones for which weft migrate does not stop. They are
// in docs/moving.md.
func isExempt(p path, docker, weft reply) bool {
	if docker != (reply{}) {
		return false
	}
	fromNetwork, toNetwork := p.from == server || p.from == sibling, p.to == server || p.to == sibling
	answeredWithoutNAT := fromNetwork && !toNetwork && p.entrance == ownAddress && weft.source == p.from
	redirectedToHost := !fromNetwork && (p.entrance == ownAddress || p.entrance == unpublished) && weft.server == host
	return answeredWithoutNAT || redirectedToHost
}

// differing returns the paths whose replies differ.
func (c Comparison) differing() []path {
	return slices.DeleteFunc(paths(), func(p path) bool {
		return c.Docker[p] == c.Weft[p] || isExempt(p, c.Docker[p], c.Weft[p])
	})
}

// Differs reports whether any path has another server, or shows its server another source address.
func (c Comparison) Differs() bool { return len(c.differing()) > 0 }

// Opens reports whether a path leads to its server, or to any, only with weft.
func (c Comparison) Opens() bool { return c.leadsFurther(c.Weft, c.Docker) }

// Closes reports whether a path leads to its server, or to any, only with Docker.
func (c Comparison) Closes() bool { return c.leadsFurther(c.Docker, c.Weft) }

func (c Comparison) leadsFurther(these, those Replies) bool {
	return slices.ContainsFunc(c.differing(), func(p path) bool {
		return these[p].server == p.to && those[p].server != p.to || these[p] != reply{} && those[p] == reply{}
	})
}

// String has a line for each path whose replies differ.
func (c Comparison) String() string {
	var lines []string
	for _, p := range c.differing() {
		lines = append(lines, fmt.Sprintf("%s: %+v with Docker, %+v with weft", p, c.Docker[p], c.Weft[p]))
	}
	return strings.Join(lines, "\n")
}

// checkUsual returns an error unless the replies are those of a host without further rules.
func (c Comparison) checkUsual() error {
	for _, p := range paths() {
		if r := c.Docker[p]; (r.server == p.to) != p.usualOpen {
			return fmt.Errorf("%s: %+v", p, r)
		}
	}
	if c.Differs() {
		return fmt.Errorf("%s", c)
	}
	return nil
}
