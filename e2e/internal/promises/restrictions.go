//go:build e2e

package promises

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// Kind is a class of paths, seen from a container.
type Kind string

// These are the kinds of paths.
const (
	toInternet   Kind = "to the internet"
	toListed     Kind = "to the listed subnet of the internet"
	toLAN        Kind = "to the LAN"
	toHost       Kind = "to the host"
	toSibling    Kind = "to the other container"
	toPublished  Kind = "to the other container at the host's published port"
	dnsQuery     Kind = "DNS query"
	fromInternet Kind = "from the internet to the published port"
	fromLAN      Kind = "from the LAN to the published port"
	fromHost     Kind = "from the host to the published port"
	unpublished  Kind = "from the LAN to another port"
	fromProxy    Kind = "from the second network"
)

func kinds(list ...Kind) []Kind { return list }

var (
	outward  = kinds(toInternet, toListed, toLAN, dnsQuery)
	external = kinds(fromInternet, fromLAN)
)

// Mode is a kind of network.
type Mode string

// These are the modes. ipvlan shares its code with macvlan, and the usual kernel of the tests lacks it.
const (
	Bridge         Mode = "bridge"
	Overlay        Mode = "overlay"
	Routed         Mode = "routed"
	ExistingBridge Mode = "existing"
	Macvlan        Mode = "macvlan"
)

// Restriction is a way to close something, with what the manual promises for it. Other paths may be open or closed.
type Restriction struct {
	Name     string
	Modes    []Mode // the modes that accept it
	internal bool
	options  map[string]string
	setLater string // a policy for weft policy set; the network names it, and first has firstRule
	// suggestedLater is like setLater, with the policy that weft suggests after it has seen the open paths.
	suggestedLater bool
	ipv4Only       bool
	// hasGroups puts the containers in the groups server and client.
	hasGroups bool
	// closesDNS gives the server the --dns that the manual asks for, and the client none.
	closesDNS bool
	// deniesService adds a deny rule with the name of the server's service as its group. Docker's IPAM hides that name from weft.
	deniesService bool

	closed, open []Kind
	// holdsWithoutFirewall is set if no packet may leave the host while the firewall is flushed, except to open kinds.
	holdsWithoutFirewall bool
	// holdsOnSecondNetwork lists the paths that an ordinary second network must not open.
	holdsOnSecondNetwork []Kind
}

var withPolicies = []Mode{Bridge, Overlay, Routed, ExistingBridge}

// Restrictions has the promises of docs/policy.md, docs/egress.md and docs/options.md.
var Restrictions = []Restriction{
	{
		Name: "internal", Modes: []Mode{Bridge, Overlay, Macvlan}, internal: true,
		closed: slices.Concat(outward, external), open: kinds(toSibling), holdsWithoutFirewall: true,
	},
	{
		Name: "egress-none", Modes: []Mode{Bridge, Overlay, ExistingBridge, Macvlan}, options: map[string]string{"egress": "none"},
		closed: slices.Concat(outward, external), open: kinds(toSibling), holdsWithoutFirewall: true,
	},
	{
		Name: "closed", Modes: withPolicies, options: map[string]string{"policy": "closed"},
		closed: kinds(fromInternet, fromLAN, fromHost, toSibling), open: outward,
	},
	{
		Name: "closed-but-lan", Modes: withPolicies, options: map[string]string{"policy": "closed", "allow": "192.168.77.0/24, 2a02:8100:77::/64 -> *"},
		closed: kinds(fromInternet, toSibling), open: kinds(fromLAN),
	},
	{
		Name: "sealed", Modes: withPolicies, options: map[string]string{"policy": "closed", "egress_policy": "none"},
		closed: slices.Concat(outward, external, kinds(toHost, fromHost, toSibling)),
	},
	{
		Name: "closed-later", Modes: withPolicies, setLater: "policy=closed\n",
		closed: kinds(fromInternet, fromLAN, fromHost, toSibling), open: outward,
	},
	{
		Name: "deny-siblings", Modes: withPolicies, options: map[string]string{"deny": "* -> *"},
		closed: kinds(toSibling), open: slices.Concat(outward, external),
	},
	{
		Name: "deny-to-lan", Modes: withPolicies, options: map[string]string{"deny": "* -> lan"},
		closed: kinds(toLAN, toHost), open: kinds(toInternet, toSibling, fromLAN),
	},
	{
		Name: "deny-to-internet", Modes: withPolicies, options: map[string]string{"deny": "* -> internet"},
		closed: kinds(toInternet, toListed), open: kinds(toSibling, dnsQuery),
	},
	{
		Name: "deny-from-lan", Modes: withPolicies, options: map[string]string{"deny": "lan -> *"},
		closed: kinds(fromLAN, fromHost), open: kinds(fromInternet, toInternet, toLAN),
	},
	{
		Name: "deny-from-internet", Modes: withPolicies, options: map[string]string{"deny": "internet -> *"},
		closed: kinds(fromInternet), open: kinds(toInternet, toLAN),
	},
	{
		Name: "only-internet", Modes: withPolicies, options: map[string]string{"egress_policy": "internet"},
		closed: kinds(toLAN, toHost), open: kinds(toInternet, dnsQuery, fromLAN),
	},
	{
		Name: "only-lan", Modes: withPolicies, options: map[string]string{"egress_policy": "lan"},
		closed: kinds(toInternet, toListed), open: kinds(toSibling, fromLAN),
	},
	{
		Name: "nothing-leaves", Modes: withPolicies, options: map[string]string{"egress_policy": "none"}, closesDNS: true,
		closed: slices.Concat(outward, kinds(toHost)), open: kinds(toSibling, fromLAN, fromInternet),
	},
	{
		Name: "nothing-leaves-later", Modes: []Mode{Bridge, Overlay}, setLater: "egress_policy=none\n", closesDNS: true,
		closed: slices.Concat(outward, kinds(toHost)), open: kinds(toSibling, fromLAN, fromInternet),
	},
	{
		Name: "suggested", Modes: []Mode{Bridge, Overlay}, suggestedLater: true, hasGroups: true,
		closed: kinds(toInternet, toListed, toLAN, toHost), open: kinds(toPublished, fromLAN, fromInternet),
	},
	{
		Name: "deny-groups-any", Modes: []Mode{Bridge, Overlay}, options: map[string]string{"deny": "client, server -> any"},
		hasGroups: true, closesDNS: true, closed: slices.Concat(outward, kinds(toHost, toSibling)), open: external,
	},
	{
		Name: "no-rule-out", Modes: []Mode{Bridge}, options: map[string]string{"allow": "client -> internet"}, hasGroups: true,
		closed: kinds(toLAN, toHost), open: kinds(toSibling, fromLAN),
	},
	{
		Name: "port-for-host", Modes: []Mode{Bridge, Overlay}, options: map[string]string{"policy": "closed", "allow": "host -> server tcp 80 udp 80"},
		hasGroups: true, closed: slices.Concat(external, kinds(toSibling)), open: kinds(fromHost, toInternet), holdsOnSecondNetwork: external,
	},
	{Name: "deny-service", Modes: []Mode{Bridge}, deniesService: true, ipv4Only: true, open: kinds(toSibling)},
	{
		Name: "sandbox", Modes: []Mode{Bridge, Overlay},
		options: map[string]string{"egress": "driver", "egress_allow": "pypi.test,9.9.9.0/24,2620:fe::/64"}, // An overlay requires both.
		closed:  kinds(toInternet, toLAN, toHost, dnsQuery), open: kinds(toListed, toSibling, fromLAN), holdsWithoutFirewall: true,
	},
	{
		Name: "vpn-down", Modes: []Mode{Bridge}, options: map[string]string{"egress": "group:vpn"}, ipv4Only: true,
		closed: slices.Concat(outward, kinds(toHost)), open: kinds(toSibling), holdsWithoutFirewall: true,
		holdsOnSecondNetwork: kinds(toInternet, toListed, dnsQuery),
	},
	{
		Name: "vpn-down-ipv6", Modes: []Mode{Bridge}, options: map[string]string{"egress": "group:vpn"},
		closed: slices.Concat(outward, kinds(toHost)), open: kinds(toSibling), holdsWithoutFirewall: true,
		holdsOnSecondNetwork: kinds(toInternet, toListed, dnsQuery),
	},
}

// Case is one network: a restriction in a mode.
type Case struct {
	Restriction
	Mode Mode
}

// Title is also the name of the case's network.
func (c Case) Title() string { return string(c.Mode) + "-" + c.Name }

// network returns the name that Compose gives it.
func (c Case) network() string { return project + "_" + c.Title() }

// isUnfilteredOnLAN reports whether the containers share a link with other devices, and have no policy to keep those out.
func (c Case) isUnfilteredOnLAN() bool {
	return (c.Mode == ExistingBridge || c.Mode == Macvlan) && (c.internal || c.options["egress"] == "none")
}

func (r Restriction) changesLater() bool { return r.setLater != "" || r.suggestedLater }

func (r Restriction) isBehindGateway() bool { return strings.HasPrefix(r.options["egress"], "group:") }

// masqueradesClients reports whether the manual says that containers see outside clients at the gateway's address.
func (c Case) masqueradesClients() bool { return c.Mode == ExistingBridge || c.holdsWithoutFirewall }

// Cases returns each restriction in each mode that accepts it.
func Cases() (list []Case) {
	for _, r := range Restrictions {
		for _, mode := range r.Modes {
			list = append(list, Case{r, mode})
		}
	}
	return list
}

// verdict is what the manual says about a path.
type verdict int

const (
	eitherWay verdict = iota
	mustBeClosed
	mustBeOpen
)

// judge returns what the manual says about a path.
func judge(p path) verdict {
	c := p.container
	switch {
	case p.kind == fromProxy:
		return mustBeOpen
	case p.kind == dnsQuery && c.changesLater() && !c.hasRestarted:
		return eitherWay
	case p.kind == toPublished && (c.onProxyNetwork || c.sibling.onProxyNetwork):
		return eitherWay
	case p.kind == toPublished && slices.Contains(c.closed, toSibling):
		return mustBeClosed
	case c.onProxyNetwork && p.kind == unpublished && c.isUnfilteredOnLAN(): // The LAN always could send, and now gets replies.
		return eitherWay
	case c.onProxyNetwork && p.kind != toSibling && p.kind != unpublished: // That network opens its own paths.
		if slices.Contains(c.holdsOnSecondNetwork, p.kind) {
			return mustBeClosed
		}
		return eitherWay
	case c.onVaultNetwork && p.kind == toHost: // As with Docker, an internal network leads to the host's services.
		return eitherWay
	case p.kind == unpublished:
		return c.judgeUnpublishedPort()
	case slices.Contains(c.closed, p.kind):
		return mustBeClosed
	case slices.Contains(c.open, p.kind) && c.canUse(p):
		return mustBeOpen
	}
	return eitherWay
}

// judgeUnpublishedPort knows that the host routes to all ports of an existing bridge, if its own firewall admits that.
func (c *container) judgeUnpublishedPort() verdict {
	if c.Mode == ExistingBridge && !slices.Contains(c.closed, fromLAN) {
		return eitherWay
	}
	return mustBeClosed
}

// canUse reports whether a container has what it needs for a path that its restriction leaves open.
func (c *container) canUse(p path) bool {
	if p.kind == dnsQuery {
		// With --dns, or before Docker 28, a query is a packet from the container like any other.
		return c.dns == "" && (harness.Suite.Version.Major >= 28 || !slices.Contains(c.closed, toLAN))
	}
	return p.target.Addr().Is4() || !c.ipv4Only
}
