package policypaths

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Notes returns a comment for each kind of path that the policy of a network does not control.
func (h Host) Notes(network string) string {
	notes := noteList{}
	for _, c := range h.Containers {
		l, found := c.linkTo(network)
		if !found || l.Policy.Zero() {
			continue
		}
		if rule, _, missed := c.MissedDeny(l); missed {
			notes.add(c, "`deny "+rule.String()+"` does not apply to %s, for lack of the option group")
		}
		if remark := c.remarkOnOpenDNS(l); remark != "" {
			notes.add(c, "DNS queries leave through Docker's resolver from %s"+remark)
		}
		for _, p := range c.PortsPastPolicy(l) {
			notes.add(c, p.String()+" of %s is published on network "+p.Publisher.NetworkName+", past this policy; see `weft doctor`")
		}
	}
	return h.DNSLeaks(network) + notes.String()
}

// remarkOnOpenDNS says what closes the DNS queries of a container that otherwise reaches nothing outside. It returns "" for
// other containers, and for those of DNSLeaks.
func (c Container) remarkOnOpenDNS(l Link) string {
	switch rule := c.denyThatClosesDNS(l); {
	case !l.hasOwnEgress() || !c.UsesHostResolver():
		return ""
	case c.LosesRoute(l):
		return " until the next start"
	case rule != "":
		return "; to close them from the next start: " + rule
	case !l.ClosesDNS() && l.Policy.LacksRuleOut(l.groups()):
		return "; to close them, " + l.OwnDNSAdvice("each")
	default:
		return ""
	}
}

// DNSLeaks returns a comment that names the containers whose DNS queries a network's policy closes, and that keep a default
// route for their clients.
func (h Host) DNSLeaks(network string) string {
	notes := noteList{}
	for _, c := range h.Containers {
		if l, found := c.linkTo(network); found && c.KeepsRoute(l) && c.UsesHostResolver() {
			notes.add(c, "for the sake of outside clients, DNS queries leave through Docker's resolver from %s; to close them, "+
				l.OwnDNSAdvice("each")+"; without that, a network that is created with this policy refuses them")
		}
	}
	return notes.String()
}

// OtherNetworks returns a comment for each further network of a network's containers.
func (h Host) OtherNetworks(network string) string {
	notes := noteList{}
	for _, c := range h.Containers {
		if l, found := c.linkTo(network); !found || l.Policy.Zero() {
			continue
		}
		for _, other := range c.Links {
			if other.Network != network {
				notes.add(c, "network "+other.NetworkName+" opens its own paths for %s")
			}
		}
	}
	return notes.String()
}

// LostRoutes returns a comment that names the containers which lose their default route on a network at their next start.
func (h Host) LostRoutes(network string) string {
	notes := noteList{}
	for _, c := range h.Containers {
		l, found := c.linkTo(network)
		if _, hasOtherWay := c.OtherWayOut(l); found && c.LosesRoute(l) && !hasOtherWay {
			notes.add(c, "warning: from the next start, outside names and calls to published ports at this host's addresses will fail "+
				"for %s, for lack of a default route; a recording does not tell such calls from direct ones")
		}
	}
	return notes.String()
}

// noteList has the names of containers, by a text with %s in their place.
type noteList map[string][]string

func (n noteList) add(c Container, format string) { n[format] = append(n[format], c.Name) }

func (n noteList) String() string {
	var text strings.Builder
	for _, format := range slices.Sorted(maps.Keys(n)) {
		fmt.Fprintf(&text, "# %s\n", strings.Replace(format, "%s", strings.Join(n[format], ", "), 1))
	}
	return text.String()
}
