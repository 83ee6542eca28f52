package parentchange

import (
	"context"
	"fmt"
	"regexp"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// cardName matches the names that the kernel and udev give to network cards.
var cardName = regexp.MustCompile(`^((eth|em|wlan)\d+|(en|wl)[dopsP]\d[a-zP0-9]*|(en|wl)x[0-9a-f]{12})$`)

// sameCard reports whether link is the card that once had the name old, where no subnet can prove the LAN. The MAC
// address is proof only between cards: a missing VLAN interface had the address of its card, which is on another LAN.
func sameCard(n record.Network, old string, link datapath.LinkFacts) bool {
	isCard := link.Kind == "" || link.Kind == "veth" // the card of a system container is a veth
	return isCard && cardName.MatchString(old) && createdOn(n, link.MAC)
}

// OnOwnVLAN reports whether the network's parent is a VLAN interface that weft created.
func OnOwnVLAN(n record.Network) bool { return len(n.Parents) > 1 }

// Trunk returns the present name of the link below the VLAN interfaces that weft created, or "" if it is missing. A
// trunk that has joined a bridge remains the trunk: Linux gives its tagged frames to its VLAN interfaces first.
func Trunk(ctx context.Context, h host, n record.Network) (string, error) {
	old := n.Parents[0].Name
	if _, exists, err := h.Link(ctx, old); err != nil || exists {
		return old, err
	}
	first, err := record.VLANParts(n.Parents[1].Name) // VLAN interfaces keep the trunk's first name in theirs.
	if err != nil || len(first) != 2 {
		return "", err
	}
	addressed, err := h.Addressed(ctx)
	if err != nil {
		return "", err
	}
	var found []string
	for name := range addressed {
		link, exists, err := h.Link(ctx, name)
		if err != nil {
			return "", err
		}
		if exists && sameCard(n, first[0].Name, link) {
			found = append(found, name)
		}
	}
	if len(found) != 1 {
		return "", nil
	}
	return found[0], nil
}

// MissingTrunk says that Trunk has found no link, and what to do.
func MissingTrunk(n record.Network) (cause, remedy string) {
	trunk := n.Parents[0].Name
	return fmt.Sprintf("parent %s does not exist", trunk), restoreName(trunk)
}

func restoreName(old string) string {
	return fmt.Sprintf("plug in or create %s; if it was renamed, run: ip link set NEW name %[1]s, "+
		"or create the network again with another -o parent=", old)
}
