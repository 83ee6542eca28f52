package rulediff

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
)

// Firewall has the host's rules, in a form that packets can be followed through.
type Firewall struct {
	listings hostrules.Listings
	tables   []*table
	links    []hostrules.Link
	dockers  hostrules.DockerRules
	ipsets   map[string]*addressSet
	// created has the position of each table of nftables in the order of their creation, counted from 1.
	created   map[string]int
	ruleCount int
}

// Parse reads the listings. It does not fail: a condition that it does not know may hold or not.
func Parse(l hostrules.Listings) *Firewall {
	f := &Firewall{listings: l, links: l.Links, ipsets: parseIPSets(l.IPSets), created: map[string]int{}}
	for i, listing := range l.Nftables {
		f.created[listing.Table] = i + 1
	}
	for _, listing := range l.Iptables {
		f.dockers.Learn(listing.Text)
	}
	for _, listing := range l.Iptables {
		f.tables = append(f.tables, f.parseIptables(listing)...)
	}
	for _, listing := range l.Nftables {
		if t := f.parseNftables(listing); t != nil {
			f.tables = append(f.tables, t)
		}
	}
	for _, t := range f.tables {
		for _, c := range t.chains {
			c.mergeSourceLists()
			c.expectBans()
		}
	}
	f.tables = append(f.tables, parseRouting(ipv4, l.Routing["-4"], l.Routes["-4"]), parseRouting(ipv6, l.Routing["-6"], l.Routes["-6"]))
	f.indexRules()
	return f
}

func (f *Firewall) indexRules() {
	for _, t := range f.tables {
		for _, c := range t.chains {
			rules := c.rules
			if c.policy != nil {
				rules = append(slices.Clip(rules), c.policy)
			}
			for _, r := range rules {
				r.index = f.ruleCount
				f.ruleCount++
			}
		}
	}
}

// family is an IP family, named as in nftables.
type family string

const (
	ipv4 family = "ip"
	ipv6 family = "ip6"
	inet family = "inet" // both
)

func familyOf(addr netip.Addr) family {
	if addr.Is4() {
		return ipv4
	}
	return ipv6
}

// These are the hooks of netfilter, and the lookup of a route between them.
const (
	prerouting  = "prerouting"
	routing     = "routing"
	localIn     = "input"
	forward     = "forward"
	localOut    = "output"
	postrouting = "postrouting"
)

// table is a table of iptables or nftables, or the routing rules of one IP family.
type table struct {
	program string // the command that changes it: nft, ip, or a variant of iptables
	family  family
	name    string
	legacy  bool
	created int // as in Firewall; 0 if it is not known
	chains  []*chain
	byName  map[string]*chain
	routes  routeTables // only for routing rules
}

func (t *table) isIptables() bool { return strings.Contains(t.program, "tables") }

func (t *table) filters(f family) bool { return t.family == f || t.family == inet }

// chain returns the chain of that name, or nil.
func (t *table) chain(name string) *chain { return t.byName[name] }

// ensureChain returns the chain of that name. It adds one for a rule that jumps to a chain which is listed later.
func (t *table) ensureChain(name string) *chain {
	if c := t.chain(name); c != nil {
		return c
	}
	if t.byName == nil {
		t.byName = map[string]*chain{}
	}
	c := &chain{table: t, name: name}
	t.chains = append(t.chains, c)
	t.byName[name] = c
	return c
}

// chain is a list of rules. Only a base chain has a hook.
type chain struct {
	table    *table
	name     string
	hook     string
	priority int
	nat      bool
	policy   *rule // stands for a policy that drops; nil if the policy accepts
	rules    []*rule
}

// isDockers reports whether Docker fills the chain.
func (c *chain) isDockers() bool {
	return c.table.isIptables() && strings.HasPrefix(c.name, "DOCKER") && c.name != userChain
}

// userChain is the chain that Docker leaves to the administrator.
const userChain = "DOCKER-USER"

// owner says who has written a rule.
type owner int

const (
	administrator owner = iota // or any other program
	docker
	weft
)

// rule is a list of conditions, and what happens to a packet that meets them all.
type rule struct {
	chain  *chain
	owner  owner
	text   string // how messages quote it
	line   string // as its program lists it
	number int    // its position in a chain of iptables, its handle in nftables, or its priority as a routing rule
	index  int    // its position among all rules of the host; 0 for a stand-in, which is Docker's or weft's

	conditions []condition
	marks      []markWrite
	verdict    verdict
	jumpTo     *chain         // for jump and goTo
	to         netip.AddrPort // for dnat and snat; either part may be zero
	lookup     routeLookup    // for route
	statement  string         // a verdict of NAT in the words of nft, or ""
}

// verdict is what a rule does besides writing marks.
type verdict int

const (
	goOn verdict = iota
	accept
	drop
	back // RETURN
	jump
	goTo
	dnat
	snat
	masquerade
	redirect // to a socket of the host
	notrack
	route   // a routing rule looks into a table
	unknown // such as NFQUEUE
)

// hasEffect is false for a rule that only logs or counts.
func (r *rule) hasEffect() bool { return r.verdict != goOn || len(r.marks) > 0 }

func (r *rule) readsMark() bool {
	return slices.ContainsFunc(r.conditions, func(c condition) bool { return c.field.isMark() })
}

func (r *rule) isPolicy() bool { return r.chain.policy == r }

func (r *rule) matches(p *packet) bool {
	for i := range r.conditions {
		if !r.conditions[i].holds(p) {
			return false
		}
	}
	return true
}

// markWrite sets the packet's or the connection's mark to (itself & keep) ^ (the other one & take) ^ flip.
type markWrite struct {
	connection       bool
	keep, take, flip uint32
	unknown          bool // whether the value comes from elsewhere, such as a map
}

func (w markWrite) apply(p *packet) {
	if (p.early || p.untracked) && (w.connection || w.take != 0) {
		return
	}
	target, other := &p.mark, p.connMark
	if w.connection {
		target, other = &p.connMark, p.mark
	}
	*target = *target&w.keep ^ other&w.take ^ w.flip
	p.markUnknown = p.markUnknown || w.unknown
}
