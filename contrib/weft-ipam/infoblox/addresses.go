package infoblox

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/weftnet/weft/contrib/weft-ipam/ledger"
	"github.com/weftnet/weft/contrib/weft-ipam/rest"
	"github.com/weftnet/weft/internal/ipamapi"
)

const (
	maxText = 256 // the maximum length of a name or a comment, in characters
	noMAC   = "00:00:00:00:00:00"
)

func (s *system) fixed(ctx context.Context, n ledger.Network, query url.Values) (all []ledger.Address, err error) {
	f := familyOf(n.Subnet)
	found, err := s.search(ctx, f.fixed, f.addressField+",extattrs", query)
	for _, o := range found {
		a := ledger.Address{Ref: o.Ref, Addr: cmp.Or(o.IPv4Addr, o.IPv6Addr)}
		switch o.Extattrs.text(eaRole) {
		case "gateway":
			a.Gateway = true
		case "address":
			a.Host, a.Key = o.Extattrs.text(eaHost), o.Extattrs.text(eaKey)
		}
		all = append(all, a)
	}
	return all, err
}

func (s *system) At(ctx context.Context, n ledger.Network, a netip.Addr) ([]ledger.Address, error) {
	f := familyOf(n.Subnet)
	if found, err := s.fixed(ctx, n, url.Values{"network_view": {n.Space}, f.addressField: {a.String()}}); len(found) > 0 || err != nil {
		return found, err
	}
	// Without a fixed address, a lease, a host record or a DNS record may still use the address.
	found, err := s.search(ctx, f.usage, "status,types", url.Values{"network_view": {n.Space}, "ip_address": {a.String()}})
	if len(found) > 0 && found[0].Status == "USED" && !onlyInRange(found[0].Types) {
		return []ledger.Address{{Addr: a}}, nil
	}
	return nil, err
}

// onlyInRange reports whether an address with these types of usage is part of a range, and nothing else.
func onlyInRange(types []string) bool {
	return slices.Equal(types, []string{"RESERVED_RANGE"}) || slices.Equal(types, []string{"DHCP_RANGE"})
}

func marks(m ledger.Mark) map[string]string {
	switch {
	case m.Gateway:
		return map[string]string{eaRole: "gateway"}
	case m.Key == "":
		return map[string]string{eaRole: "address", eaHost: m.Host}
	}
	return map[string]string{eaRole: "address", eaHost: m.Host, eaKey: m.Key}
}

func (s *system) Marked(ctx context.Context, n ledger.Network, m ledger.Mark) ([]ledger.Address, error) {
	query := inNetwork(n)
	for name, value := range marks(m) {
		query.Set("*"+name, value)
	}
	return s.fixed(ctx, n, query)
}

// newAddress returns the fields of a new fixed address. If the request has no address, it gets the next free one of
// supply, which is a subnet or a range.
func (s *system) newAddress(ctx context.Context, n ledger.Network, m ledger.Mark, q ipamapi.Request, supply string) (map[string]any, error) {
	ea, err := s.attributes(ctx, q.Options)
	if err != nil {
		return nil, err
	}
	for name, value := range marks(m) {
		ea[name] = attribute{value}
	}
	f := familyOf(n.Subnet)
	fields := map[string]any{"network_view": n.Space, "comment": rest.Line(ledger.Purpose(m, q), maxText), "extattrs": ea}
	fields[f.addressField] = q.Address
	if !q.Address.IsValid() {
		fields[f.addressField] = fmt.Sprintf("func:nextavailableip:%s,%s", supply, n.Space)
	}
	if f == ipv4 {
		fields["match_client"], fields["mac"] = "RESERVED", noMAC
	} else { // an IPv6 fixed address needs a DUID, which containers lack; make up one of type 4
		sum := sha256.Sum256(fmt.Append(nil, n.Subnet, m, q.Address))
		fields["duid"] = "00:04:" + net.HardwareAddr(sum[:16]).String()
	}
	return fields, nil
}

func (s *system) CreateAddress(ctx context.Context, n ledger.Network, m ledger.Mark, q ipamapi.Request) (_ netip.Addr, err error) {
	var supply string
	if !q.Address.IsValid() {
		if supply, err = s.supply(ctx, n, q.Options[rangeOption]); err != nil {
			return netip.Addr{}, err
		}
	}
	fields, err := s.newAddress(ctx, n, m, q, supply)
	if err != nil {
		return netip.Addr{}, err
	}
	f := familyOf(n.Subnet)
	var o object
	err = s.api.Do(ctx, http.MethodPost, f.fixed, url.Values{"_return_fields": {f.addressField}}, fields, &o)
	if rest.Status(err) == http.StatusBadRequest {
		s.definitions.Clear()
		if supply == n.Subnet.String() && strings.Contains(err.Error(), "available IP address") { // WAPI has no error code for a full network
			err = s.adviseRange(ctx, n, err)
		}
	}
	return cmp.Or(o.IPv4Addr, o.IPv6Addr), err
}

// CreateAddresses uses WAPI's object type "request", whose operations the grid runs in order.
func (s *system) CreateAddresses(ctx context.Context, n ledger.Network, requests []ipamapi.Request) ([]netip.Addr, error) {
	f := familyOf(n.Subnet)
	args := map[string]string{"_return_fields": f.addressField}
	var operations []map[string]any
	supplies := map[string]string{} // by the value of server.range
	for _, q := range requests {
		value := q.Options[rangeOption]
		if supplies[value] == "" {
			supply, err := s.supply(ctx, n, value)
			if err != nil {
				return nil, err
			}
			supplies[value] = supply
		}
		fields, err := s.newAddress(ctx, n, ledger.Mark{Host: q.Host, Key: q.Key}, q, supplies[value])
		if err != nil {
			return nil, err
		}
		operations = append(operations, map[string]any{"method": http.MethodPost, "object": f.fixed, "data": fields, "args": args})
	}
	var created []object
	if err := s.api.Do(ctx, http.MethodPost, "request", nil, operations, &created); err != nil {
		return nil, err
	}
	if len(created) != len(requests) {
		return nil, fmt.Errorf("the answer of Infoblox has %d addresses instead of %d", len(created), len(requests))
	}
	var addresses []netip.Addr
	for _, o := range created {
		addresses = append(addresses, cmp.Or(o.IPv4Addr, o.IPv6Addr))
	}
	return addresses, nil
}

func (s *system) Describe(ctx context.Context, a ledger.Address, q ipamapi.Request) error {
	fields := map[string]string{"name": rest.Line(q.Name, maxText), "comment": rest.Line(ledger.Purpose(a.Mark, q), maxText)}
	if a.Addr.Is4() {
		if q.MAC != "" {
			fields["match_client"], fields["mac"] = "MAC_ADDRESS", q.MAC
			// Infoblox allows a MAC address only once per network, and the container's previous address may still have
			// it. That must not keep the container from starting; the record's comment has the MAC address too.
			if err := s.api.Do(ctx, http.MethodPut, a.Ref, nil, fields, nil); rest.Status(err) != http.StatusBadRequest {
				return err
			}
		}
		fields["match_client"], fields["mac"] = "RESERVED", noMAC
	}
	return s.api.Do(ctx, http.MethodPut, a.Ref, nil, fields, nil)
}
