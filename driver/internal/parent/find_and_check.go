// Package parent finds the parent links of a network on a LAN: the host's own interface, whose choice the user may
// leave to weft, and the VLAN interfaces on it that weft has to create.
//
// [Locate] finds out what has become of a parent since the network was created: it may have another name, be a port of
// a bridge or bond, or be in another subnet.
//
// The package owns the rules for links that can be a parent. It only queries the host's links, and creates none.
package parent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/driver/internal/gateway"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/remedy"
)

// host looks up the host's links and routes.
type host interface {
	Link(ctx context.Context, name string) (datapath.LinkFacts, bool, error)
	Addressed(ctx context.Context, in ...netip.Prefix) (map[string][]netip.Prefix, error)
	LANInterface(ctx context.Context, subnets ...netip.Prefix) (string, error)
}

// Find fills in the network's parent links and the settings that depend on them. Existing links
// that are not weft's are used unchanged.
func Find(ctx context.Context, h host, rec *record.Network, t mode.Traits) error {
	o := rec.Options
	if o.Parent == "" {
		rec.Parents = []datapath.Parent{{Name: record.DummyName(rec.ID)}}
		rec.Identify(datapath.MAC{})
		return nil
	}
	below, err := links(ctx, h, rec, o.Parent)
	if err != nil {
		return err
	}
	if rec.Options.MTU > below.MTU {
		return fmt.Errorf("mtu %d is more than the %d of parent %s; use at most %d, or remove the option", rec.Options.MTU, below.MTU, o.Parent, below.MTU)
	}
	if least, f := rec.LeastMTU(); rec.Options.MTU == 0 && below.MTU < least {
		return fmt.Errorf("parent %s has an MTU of %d, which is too small: IPv%d needs %d; run: ip link set %s mtu %d",
			below.Name, below.MTU, f, least, below.Name, least)
	}
	rec.Identify(below.MAC)
	if t.LooseFilter && below.Strict {
		// Strict rp_filter would drop the containers' packets to the host: an ipvlan sends packets for unknown
		// destinations through its parent, but the reverse path is through the host sub-interface.
		return fmt.Errorf("option host_access=true: strict rp_filter on %s; run: %s, "+
			"and keep that in /etc/sysctl.d; or write -o host_access=false", below.Name, remedy.LoosenFilter(below.Name))
	}
	if below.Name == t.LAN {
		return gateway.Fits(*rec, "parent", below)
	}
	return nil
}

// links sets rec.Parents to the chain of links from an existing link up to the named parent, and returns the facts of
// the existing link.
func links(ctx context.Context, h host, rec *record.Network, name string) (datapath.LinkFacts, error) {
	var made []datapath.Parent
	for {
		f, ok, err := h.Link(ctx, name)
		if err != nil {
			return f, err
		}
		if ok && (!f.Ours || f.Kind != "vlan") {
			rec.Parents = append([]datapath.Parent{{Name: name, Existing: true}}, made...)
			return f, Usable(f, len(made) > 0)
		}
		parts, err := record.VLANParts(name)
		if err != nil {
			return f, err
		}
		if len(parts) == 1 {
			return f, fmt.Errorf("parent %s does not exist; name one that ip link shows", name)
		}
		made = append([]datapath.Parent{parts[len(parts)-1]}, made...)
		name = parts[len(parts)-2].Name
	}
}

// Usable returns an error if a link cannot be a parent. A link that is down is allowed: its
// sub-interfaces work once it is up, and status shows it until then. But the kernel sets up no VLAN
// interface on a link that is down.
func Usable(f datapath.LinkFacts, vlan bool) error {
	switch {
	case f.Name == "lo":
		return errors.New("parent lo is the loopback interface, which leads to no LAN; name a network card")
	case f.Ours, f.Other && f.Kind != "vlan": // several weft instances may share a VLAN interface
		return fmt.Errorf("parent %s belongs to another network of weft; name a network card, or remove the parent option", f.Name)
	case f.Master != "":
		return fmt.Errorf("parent %s is a port of %s; use parent=%s, or mode=bridge with bridge=%s", f.Name, f.Master, f.Master, f.Master)
	case !f.Up && vlan:
		return fmt.Errorf("VLAN on %s: the interface is down; run: ip link set %s up", f.Name, f.Name)
	}
	return nil
}
