package infoblox

import (
	"context"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/contrib/weft-ipam/ledger"
	"github.com/weftnet/weft/contrib/weft-ipam/rest"
	"github.com/weftnet/weft/internal/ipamapi"
)

const networkFields = "network,network_view,extattrs,options"

func (o object) network() ledger.Network {
	n := ledger.Network{Ref: o.Ref, Space: o.View, Subnet: o.Network, Created: o.Extattrs.text(eaRole) == "network"}
	if n.Created {
		n.Users = o.Extattrs.list(eaUsers)
	}
	for _, option := range o.Options {
		if option.Name == "routers" && option.Use {
			first, _, _ := strings.Cut(option.Value, ",")
			n.Router, _ = netip.ParseAddr(strings.TrimSpace(first)) // without a valid router, the default gateway applies
		}
	}
	return n
}

func (s *system) networks(ctx context.Context, query url.Values, families ...family) (all []ledger.Network, err error) {
	for _, f := range families {
		found, err := s.search(ctx, f.network, networkFields, query)
		if err != nil {
			return nil, err
		}
		for _, o := range found {
			all = append(all, o.network())
		}
	}
	return all, nil
}

func (s *system) Created(ctx context.Context) ([]ledger.Network, error) {
	return s.networks(ctx, url.Values{"*" + eaRole: {"network"}}, ipv4, ipv6)
}

func (s *system) Networks(ctx context.Context, view string, subnet netip.Prefix, name string) ([]ledger.Network, error) {
	switch {
	case view == "":
		return nil, nil
	case subnet.IsValid():
		return s.networks(ctx, inNetwork(ledger.Network{Space: view, Subnet: subnet}), familyOf(subnet))
	}
	return s.networks(ctx, url.Values{"network_view": {view}, "*" + eaName: {name}}, ipv4, ipv6)
}

func (s *system) Container(ctx context.Context, view string, subnet netip.Prefix) (*ledger.Network, error) {
	found, err := s.search(ctx, familyOf(subnet).container, "network,network_view", inNetwork(ledger.Network{Space: view, Subnet: subnet}))
	if len(found) == 0 {
		return nil, err
	}
	return new(found[0].network()), nil
}

func (s *system) Children(ctx context.Context, container ledger.Network) (all []netip.Prefix, err error) {
	f := familyOf(container.Subnet)
	for _, kind := range []string{f.network, f.container} {
		found, err := s.search(ctx, kind, "network", url.Values{"network_view": {container.Space}, "network_container": {container.Subnet.String()}})
		if err != nil {
			return nil, err
		}
		for _, o := range found {
			all = append(all, o.Network)
		}
	}
	return all, nil
}

func (s *system) CreateNetwork(ctx context.Context, container ledger.Network, q ipamapi.Request) (*ledger.Network, error) {
	ea, err := s.attributes(ctx, q.Options)
	if err != nil {
		return nil, err
	}
	ea[eaRole], ea[eaUsers] = attribute{"network"}, attribute{[]string{ledger.User(q)}}
	if q.NetworkName != "" {
		ea[eaName] = attribute{q.NetworkName}
	}
	subnet := q.Subnet.String()
	if !q.Subnet.IsValid() {
		subnet = "func:nextavailablenetwork:" + container.Subnet.String() + "," + container.Space + "," + strconv.Itoa(q.PrefixLength)
	}
	fields := map[string]any{"network": subnet, "network_view": container.Space, "comment": "Docker network (weft)", "extattrs": ea}
	var o object
	err = s.api.Do(ctx, http.MethodPost, familyOf(container.Subnet).network, url.Values{"_return_fields": {networkFields}}, fields, &o)
	if rest.Status(err) == http.StatusBadRequest && strings.Contains(err.Error(), "requested number of networks") {
		return nil, nil // the network container is full; WAPI has no error code for that
	} else if err != nil {
		return nil, err
	}
	return new(o.network()), nil
}

func (s *system) SetUsers(ctx context.Context, n ledger.Network) error {
	var change any = map[string]attributes{"extattrs+": {eaUsers: {n.Users}}}
	if len(n.Users) == 0 {
		change = map[string]map[string]struct{}{"extattrs-": {eaUsers: {}}}
	}
	return s.api.Do(ctx, http.MethodPut, n.Ref, nil, change, nil)
}

// Occupied looks for ranges and for every kind of record, because Infoblox deletes a network with everything in it. An
// unmanaged address has no record: discovery has seen it, as it sees any container, and it stays listed afterwards.
func (s *system) Occupied(ctx context.Context, n ledger.Network, gateway netip.Addr) (bool, error) {
	if ranges, err := s.search(ctx, familyOf(n.Subnet).dhcpRange, "network", inNetwork(n)); len(ranges) > 0 || err != nil {
		return true, err
	}
	query := inNetwork(n)
	query.Set("status", "USED")
	used, err := s.search(ctx, familyOf(n.Subnet).usage, "ip_address,types", query)
	return slices.ContainsFunc(used, func(o object) bool {
		return slices.ContainsFunc(o.Types, func(t string) bool {
			return t != "NETWORK" && t != "BROADCAST" && t != "UNMANAGED" && (o.IP != gateway || t != "FA" && t != "RESERVATION")
		})
	}), err
}
