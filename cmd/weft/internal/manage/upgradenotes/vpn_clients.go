package upgradenotes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/rulediff"
)

// findClientsOfLANContainers names the VPN clients and virtual machines that reach LAN containers only because weft has
// let them pass the policy of FORWARD, or its own forwarding guard.
func findClientsOfLANContainers(f Facts) (notes []string) {
	for _, n := range f.Status.Networks {
		for _, client := range rulediff.LANClients(f.Links, n) {
			note := f.noteForLANClient(client)
			if note != "" && !slices.Contains(notes, note) {
				notes = append(notes, note)
			}
		}
	}
	return notes
}

func (f Facts) noteForLANClient(c rulediff.LANClient) string {
	const lasting = "; also add that to the script or file that your rules come from"
	admission := f.Firewall().Admit(c)
	commands := "`" + strings.Join(admission.Commands, "` and `") + "`"
	switch {
	case len(admission.Commands) > 0 && admission.ToLAN:
		return fmt.Sprintf("the clients on %s lose the LAN containers, because your firewall admits them only to %s; to keep that path, type %s"+lasting,
			c.Link, c.Parent, commands)
	case len(admission.Commands) > 0:
		return fmt.Sprintf("the clients on %s lose the LAN containers, because your firewall does not admit them to the LAN; "+
			"to open all ports of these containers to them, type %s"+lasting, c.Link, commands)
	case f.guardStops(c):
		return fmt.Sprintf("the clients on %s lose the LAN containers in %s, because this host forwards that IP version only for containers; "+
			"to make it a router for every machine that its firewall admits, type `weft set FORWARD_GUARD=off`", c.Link, familyName(c))
	}
	return ""
}

// guardStops reports whether weft's forwarding guard drops a client's packets. It passes those from bridges.
func (f Facts) guardStops(c rulediff.LANClient) bool {
	for _, l := range f.Links {
		if l.Name == c.Link && l.Kind == "bridge" {
			return false
		}
	}
	return slices.Contains(f.Status.Guard, strings.ToLower(familyName(c)))
}

func familyName(c rulediff.LANClient) string {
	if c.Container.Is4() {
		return "IPv4"
	}
	return "IPv6"
}
