package parent

import (
	"cmp"
	"context"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/store"
)

// Identity tells the host's link below a network from all others, under any name and after a reboot. It is stored. If it
// has no MAC address, only the name identifies the link.
type Identity struct {
	Version int
	Name    string       // the link's name when it was last seen
	MAC     datapath.MAC `json:",omitzero"`
	Kind    string       `json:",omitempty"`
	VLAN    int          `json:",omitempty"`
	// Duplicates names the other links with the same MAC address, kind and VLAN ID, such as the ports of a switch chip.
	Duplicates []string `json:",omitempty"`
	// OtherCards has the MAC addresses of the host's other cards. If a card is missing, Linux may give its name to the next.
	OtherCards []datapath.MAC `json:",omitempty"`
}

// Identify returns the identity of the host's link below a network, as the links show it now. While that link is
// missing, it returns the stored identity, which may be zero.
func Identify(ctx context.Context, h HostLinks, n record.Network, stored Identity) (Identity, error) {
	if !n.Parents[0].Existing {
		return stored, nil
	}
	id, err := identityOf(ctx, h, n, stored)
	if err != nil {
		return stored, err
	}
	link, name, err := id.find(ctx, h)
	if err != nil || name == "" {
		return stored, err
	}
	links, err := h.Links()
	if err != nil || inBond(link, links) {
		return stored, err
	}
	now := Identity{Version: store.RecordVersion, Name: name, MAC: link.MAC, Kind: link.Kind, VLAN: link.VLAN}
	matching := now.matching(links)
	self := slices.Index(matching, link.Name)
	if self < 0 { // The link has changed between the two queries.
		return stored, nil
	}
	now.Duplicates = slices.Delete(matching, self, self+1)
	if id.matches(link) && len(now.Duplicates) < len(id.Duplicates) { // A missing duplicate may return.
		now.Duplicates = id.Duplicates
	}
	now.OtherCards = otherCards(link, links)
	return now, nil
}

// identityOf returns the identity to search for. A link with the name and the MAC address with which the network was
// created comes first, wherever the network has been since: the stored identity may be that of a link in another
// segment.
func identityOf(ctx context.Context, h HostLinks, n record.Network, stored Identity) (Identity, error) {
	id := stored
	id.Name = cmp.Or(id.Name, n.Parents[0].Name)
	if OnOwnVLAN(n) || id.Name == n.Options.Parent {
		return id, nil
	}
	first, exists, err := h.Link(ctx, n.Options.Parent)
	if exists && createdOn(n, first.MAC) {
		id.Name = n.Options.Parent
	}
	return id, err
}

// createdOn reports whether the parent had this MAC address when the network was created. The record has its hash.
func createdOn(n record.Network, mac datapath.MAC) bool {
	trial := n
	trial.Identify(mac)
	return trial.OwnMAC == n.OwnMAC
}

// find returns the identified link, and the name to use for it: the user may have given an alternative name. The name is
// "" if the link is missing, or cannot be told from another.
func (id Identity) find(ctx context.Context, h HostLinks) (link datapath.LinkFacts, name string, err error) {
	link, exists, err := h.Link(ctx, id.Name)
	if err != nil {
		return link, "", err
	}
	// Linux numbers cards in the order in which it finds them. All other links have their names from the administrator.
	if exists && (id.MAC == datapath.MAC{} || id.matches(link) || !isCard(link)) {
		return link, id.Name, nil
	}
	links, err := h.Links()
	if err != nil {
		return link, "", err
	}
	if exists && inBond(link, links) {
		return link, id.Name, nil
	}
	if renamed := id.newName(links); renamed != "" {
		link, _, err = h.Link(ctx, renamed)
		return link, link.Name, err
	}
	if exists && !slices.Contains(id.OtherCards, link.MAC) { // The card was replaced, or has a new MAC address.
		return link, id.Name, nil
	}
	return datapath.LinkFacts{}, "", nil
}

// newName returns the one matching link that is not a known duplicate, or "". All duplicates must be present, because
// the link may otherwise be one of them under a new name.
func (id Identity) newName(links []datapath.LinkFacts) string {
	matching := id.matching(links)
	if len(matching) != len(id.Duplicates)+1 {
		return ""
	}
	unknown := slices.DeleteFunc(matching, func(name string) bool { return slices.Contains(id.Duplicates, name) })
	if len(unknown) != 1 {
		return ""
	}
	return unknown[0]
}

func (id Identity) matches(link datapath.LinkFacts) bool {
	return id.MAC != datapath.MAC{} && link.MAC == id.MAC && link.Kind == id.Kind && link.VLAN == id.VLAN
}

// matching returns the sorted names of the links that match.
func (id Identity) matching(links []datapath.LinkFacts) (names []string) {
	for _, link := range links {
		if id.matches(link) && !link.Ours && !inBond(link, links) {
			names = append(names, link.Name)
		}
	}
	slices.Sort(names)
	return names
}

// otherCards returns the sorted MAC addresses of the cards beside a card.
func otherCards(card datapath.LinkFacts, links []datapath.LinkFacts) (list []datapath.MAC) {
	if !isCard(card) {
		return nil
	}
	for _, link := range links {
		ofContainer := link.Ours || link.Other || link.Kind == "veth" && link.Master != ""
		if link.Kind == card.Kind && link.MAC != card.MAC && link.MAC != (datapath.MAC{}) && !ofContainer {
			list = append(list, link.MAC)
		}
	}
	slices.SortFunc(list, func(a, b datapath.MAC) int { return slices.Compare(a[:], b[:]) })
	return list
}

// isCard reports whether a link is a network card. The card of a system container is a veth.
func isCard(link datapath.LinkFacts) bool { return link.Kind == "" || link.Kind == "veth" }

// inBond reports whether a link is a port of a bond, a team or a failover device, which give it their own MAC address.
func inBond(link datapath.LinkFacts, links []datapath.LinkFacts) bool {
	return slices.ContainsFunc(links, func(master datapath.LinkFacts) bool {
		return master.Name == link.Master && (master.Kind == "bond" || master.Kind == "team" || master.Kind == "")
	})
}
