package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/generatedname"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
)

// explainFailure returns why a request has failed, and what to do. A server does not say why it refuses an address, but
// a probe may find its user.
func (i *IPAM) explainFailure(ctx context.Context, q *leaseRequest, lan lanRecords) error {
	if fixed := q.rules.Fixed(); fixed.IsValid() && errors.Is(q.failure, dhcp.ErrRefused) {
		if err := i.checkConflict(ctx, q.pool, q.addressRequest, fixed); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return q.advise(lan)
}

// advise adds what to do to the server's refusal or silence.
func (q *leaseRequest) advise(lan lanRecords) error {
	fixed := q.rules.Fixed()
	switch {
	case !errors.Is(q.failure, dhcp.ErrRefused) || !fixed.IsValid():
		return adviseOnIdleLeases(adviseOnSilence(q.failure, q.want), lan.idle)
	case fixed == q.rules.Reserved:
		return adviseStatic(q.failure, fixed)
	case q.ownMAC != [6]byte{}:
		return adviseOnRefusedMAC(q.failure, fixed, q.record.Identity.MAC)
	}
	return fmt.Errorf("%w; if the server reserves %s for a MAC address, run `weft address reserve CONTAINER %[2]s MAC`",
		adviseStatic(adviseOnRoutersReservation(q.failure, q.record.Identity.MAC), fixed), fixed)
}

// adviseOnRoutersReservation names the reservation that may be why a server offers another address. The offer does not
// say whether it is one.
func adviseOnRoutersReservation(refusal error, mac [6]byte) error {
	offered, ok := dhcp.OfferedInstead(refusal)
	if !ok || !offered.Is4() {
		return refusal
	}
	return fmt.Errorf("%w; if the router reserves %s for MAC address %s, give the container that address, or change the reservation",
		refusal, offered, macText(mac))
}

func adviseStatic(refusal error, a netip.Addr) error {
	return fmt.Errorf("%w; another device may have leased the address; if it is outside the server's range, run `weft address static %s`", refusal, a)
}

func adviseOnRefusedMAC(refusal error, a netip.Addr, mac [6]byte) error {
	refusal = adviseOnRoutersReservation(refusal, mac)
	return fmt.Errorf("MAC address %s: %w; if the container ran on another host, run `weft address forget %s` there "+
		"(networks with --ipam-opt client_id=mac do not need that); if the server has no reservation for it, add one, or run "+
		"`weft address static %[3]s` for an address outside its range, or change --ip", macText(mac), refusal, a)
}

// adviseOnIdleLeases names the idle leases in the error that no DHCP server answered: a full server is silent too.
func adviseOnIdleLeases(err error, idle []idleLease) error {
	const mostNames = 5
	var names []string
	for _, l := range idle {
		if l.holdsAddress() {
			names = append(names, l.name())
		}
	}
	_, otherSubnet := errors.AsType[*dhcp.OtherSubnetError](err)
	if len(names) == 0 || otherSubnet || !errors.Is(err, dhcp.ErrSilent) {
		return err
	}
	list := strings.Join(names[:min(len(names), mostNames)], ", ")
	if len(names) > mostNames {
		list += fmt.Sprintf(" and %d more", len(names)-mostNames)
	}
	return fmt.Errorf("%w; if the server is full: it holds idle leases for %s, and `weft address release --removed` frees those of removed containers", err, list)
}

// adviseOnOtherAddress returns the error for a container to whose MAC address the server assigns another address than
// the engine has. It begins with what to type. container is "" unless the next start asks with that MAC address.
func adviseOnOtherAddress(err *leases.OtherAddressError, container string, subnet netip.Prefix) error {
	switch {
	case container == "":
		return fmt.Errorf("use --ip %s (Compose: ipv4_address), on a network created with --subnet %s: %w", err.Offered, subnet, err)
	case generatedname.Match(container): // Compose removes the container of a hook that does not start
		return fmt.Errorf("use --ip %s (Compose: ipv4_address), or run `docker start %s` if it still exists: %w", err.Offered, container, err)
	}
	return fmt.Errorf("%s`, or create the container again, and it gets %s: %w", remedy.Start(container).Text("run `"), err.Offered, err)
}

// adviseOnSilence adds what to do to the error that no DHCP server answered. Other errors stay as they are.
// A fallback range does not help a container that has requested its address.
func adviseOnSilence(err error, requested netip.Addr) error {
	if !errors.Is(err, dhcp.ErrSilent) {
		return err
	}
	other, ok := errors.AsType[*dhcp.OtherSubnetError](err)
	if !ok {
		err = fmt.Errorf("%w; Docker does not try again: run `docker start` when the server is back", err)
		if requested.IsValid() {
			return err
		}
		return fmt.Errorf("%w, or create the network with --ipam-opt %s=RANGE", err, options.Fallback)
	}
	if other.Subnet.Addr().Is6() {
		return fmt.Errorf("%w; if the LAN has a new prefix, create the network again with --subnet %s", err, other.Subnet)
	}
	return fmt.Errorf("%w; if that is the LAN's new router, create the network again, as in `weft network create NAME --lan --parent %s --subnet %s`; "+
		"`sudo weft doctor` shows how to keep its options and containers", err, other.Link, other.Subnet)
}
