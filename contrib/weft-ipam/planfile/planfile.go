// Package planfile is the reference address server. It keeps its plan in one JSON file, which it reads for each call,
// so people can edit it.
package planfile

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"go4.org/netipx"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/safefile"
)

// Plan is the content of the file.
type Plan struct {
	Ranges   []netip.Prefix `json:"ranges,omitempty"` // new subnets are allocated from these ranges
	Networks []*Network     `json:"networks,omitempty"`
	// Exclude has the addresses, subnets and ranges that no host is granted, and that no new subnet overlaps.
	Exclude []string `json:"exclude,omitempty"`

	excluded []netipx.IPRange // the ranges of Exclude
}

// Network is a subnet of the plan. The subnet also serves as the network's ID.
type Network struct {
	Name    string          `json:"name,omitempty"`
	Subnet  netip.Prefix    `json:"subnet"`
	Gateway netip.Addr      `json:"gateway,omitzero"`
	MTU     int             `json:"mtu,omitempty"`
	Routes  []ipamapi.Route `json:"routes,omitempty"`
	Exclude []string        `json:"exclude,omitempty"` // addresses, subnets and ranges that no host is granted
	// Created is set if a host's request created the network. Such a network is deleted when its last host leaves.
	Created   bool                    `json:"created,omitempty"`
	Hosts     map[string]string       `json:"hosts,omitempty"` // the key of each host's request
	Addresses map[netip.Addr]*Address `json:"addresses,omitempty"`

	reserved  []reservedRange   // the entries of "addresses" that are ranges
	excluded  []netipx.IPRange  // the ranges of Exclude and of the plan's Exclude
	hostNames map[string]string // by host ID
}

// Address describes an address in use. If Host is empty, the address belongs to another device.
type Address struct {
	Host     string `json:"host,omitempty"`
	Key      string `json:"key,omitempty"`
	Endpoint string `json:"endpoint,omitempty"`
	MAC      string `json:"mac,omitempty"`
	Name     string `json:"name,omitempty"`
}

// File is a [server.Backend].
type File struct {
	Path string
	mu   sync.Mutex
}

// update applies f to the plan, and replaces the file if f succeeds and has changed something.
func (p *File) update(f func(*Plan, *ipamapi.Answer) error) (a ipamapi.Answer, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	plan, err := Read(p.Path)
	if err != nil {
		return a, err
	}
	before, _ := json.MarshalIndent(plan, "", "  ") // marshaling cannot fail: the plan was just decoded from JSON
	if err := f(plan, &a); err != nil {
		return ipamapi.Answer{}, err
	}
	after, err := json.MarshalIndent(plan, "", "  ")
	if err != nil || bytes.Equal(before, after) {
		return a, err
	}
	return a, safefile.Replace(p.Path, append(after, '\n'))
}

// Network finds a network by key, name or subnet, or creates it.
func (p *File) Network(_ context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	return p.update(func(plan *Plan, a *ipamapi.Answer) (err error) {
		if err := noOptions(q); err != nil {
			return err
		}
		n := cmp.Or(plan.byKey(q), plan.byName(q.NetworkName, q.IPv6), plan.byID(q.Subnet.String()))
		if n == nil {
			if n, err = plan.create(q); err != nil {
				return err
			}
		}
		if q.Subnet.IsValid() && q.Subnet != n.Subnet {
			return server.Refuse("network %s has subnet %s, not %s", n.Name, n.Subnet, q.Subnet)
		}
		n.Hosts[q.Host] = q.Key
		n.noteHostName(q)
		*a = ipamapi.Answer{Network: n.Subnet.String(), Subnet: n.Subnet, Gateway: n.Gateway, MTU: n.MTU, Routes: n.Routes}
		return nil
	})
}

func (plan *Plan) create(q ipamapi.Request) (*Network, error) {
	var b netipx.IPSetBuilder
	for _, r := range plan.Ranges {
		if r.Addr().Is6() == q.IPv6 {
			b.AddPrefix(r)
		}
	}
	for _, n := range plan.Networks {
		b.RemovePrefix(n.Subnet)
	}
	for _, r := range plan.excluded {
		b.RemoveRange(r)
	}
	free, err := b.IPSet()
	if err != nil {
		return nil, err
	}
	subnet, ok := q.Subnet, false
	switch {
	case subnet.IsValid():
		if !free.ContainsPrefix(subnet) {
			return nil, server.Refuse("subnet %s is neither a network of the plan nor free in its ranges", subnet)
		}
	case q.PrefixLength == 0:
		return nil, server.Refuse("the plan has no network %q; to create one, give --subnet or server.prefix", q.NetworkName)
	default:
		if subnet, _, ok = free.RemoveFreePrefix(uint8(q.PrefixLength)); !ok {
			return nil, server.Refuse("the plan's ranges have no free /%d", q.PrefixLength)
		}
	}
	if subnet.Addr().BitLen()-subnet.Bits() < 2 {
		return nil, server.Refuse("a /%d has no room for a gateway and a container; ask for a larger subnet", subnet.Bits())
	}
	n := &Network{Name: q.NetworkName, Subnet: subnet, Gateway: subnet.Addr().Next(), Created: true, Hosts: map[string]string{}}
	plan.Networks = append(plan.Networks, n)
	return n, nil
}

// Take allocates the requested address, or the lowest free address.
func (p *File) Take(_ context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	return p.inNetwork(q, func(n *Network, a *ipamapi.Answer) error {
		for addr, x := range n.Addresses {
			if x.Host == q.Host && (addr == q.Address || x.Key == q.Key && !q.Address.IsValid()) {
				a.Address = addr
				return nil
			}
		}
		if r, reserved := n.reservedRangeOf(q.Address); reserved {
			return server.Refuse("address %s is not free in %s: the plan excludes %s; "+errtext.ChooseAnother, q.Address, n.Subnet, r)
		}
		if x := n.Addresses[q.Address]; x != nil && x.Host != "" {
			return server.HeldError{Address: q.Address, Host: x.Host, HostName: n.hostNames[x.Host]}
		}
		a.Address = q.Address
		if !a.Address.IsValid() {
			a.Address = n.lowestFree()
			if !n.free(a.Address) {
				return server.Refuse("network %s is full", n.Subnet)
			}
		} else if !n.free(a.Address) {
			return server.Refuse("address %s is not free in %s", a.Address, n.Subnet)
		}
		n.Addresses[a.Address] = &Address{Host: q.Host, Key: q.Key}
		return noOptions(q)
	})
}

func (n *Network) free(a netip.Addr) bool {
	router := a == n.Gateway || slices.ContainsFunc(n.Routes, func(r ipamapi.Route) bool { return r.NextHop == a })
	_, reserved := n.reservedRangeOf(a)
	return n.Subnet.Contains(a) && a != n.Subnet.Addr() && a != netipx.PrefixLastIP(n.Subnet) && !router && !reserved && n.Addresses[a] == nil
}

// Bind records which container uses an address.
func (p *File) Bind(_ context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	return p.inNetwork(q, func(n *Network, _ *ipamapi.Answer) error {
		x := n.Addresses[q.Address]
		if x == nil || x.Host != q.Host {
			return server.Refuse("address %s was not granted to this host", q.Address)
		}
		x.Endpoint, x.MAC, x.Name = q.Endpoint, q.MAC, q.Name
		return noOptions(q)
	})
}

// GiveBack releases an address, if the host holds it.
func (p *File) GiveBack(_ context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	return p.update(func(plan *Plan, _ *ipamapi.Answer) error {
		if n := plan.byID(q.Network); n != nil {
			maps.DeleteFunc(n.Addresses, func(a netip.Addr, x *Address) bool { return a == q.Address && x.Host == q.Host })
		}
		return nil
	})
}

// List returns the host's addresses.
func (p *File) List(_ context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	return p.inNetwork(q, func(n *Network, a *ipamapi.Answer) error {
		for addr, x := range n.Addresses {
			if x.Host == q.Host {
				a.Addresses = append(a.Addresses, addr)
			}
		}
		slices.SortFunc(a.Addresses, netip.Addr.Compare)
		return nil
	})
}

// ReleaseNetwork releases the host's addresses, and deletes a created network that nobody else uses.
func (p *File) ReleaseNetwork(_ context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	return p.update(func(plan *Plan, _ *ipamapi.Answer) error {
		n := plan.byID(q.Network)
		if q.Network == "" {
			n = plan.byKey(q)
		}
		if n == nil {
			return nil
		}
		delete(n.Hosts, q.Host)
		maps.DeleteFunc(n.Addresses, func(_ netip.Addr, x *Address) bool { return x.Host == q.Host })
		if n.Created && len(n.Hosts)+len(n.Addresses) == 0 {
			plan.Networks = slices.DeleteFunc(plan.Networks, func(o *Network) bool { return o == n })
		}
		return nil
	})
}

func (p *File) inNetwork(q ipamapi.Request, f func(*Network, *ipamapi.Answer) error) (ipamapi.Answer, error) {
	return p.update(func(plan *Plan, a *ipamapi.Answer) error {
		n := plan.byID(q.Network)
		if n == nil {
			return server.Refuse("the plan has no network %s", q.Network)
		}
		n.noteHostName(q)
		return f(n, a)
	})
}

func (plan *Plan) byID(id string) *Network {
	return plan.find(func(n *Network) bool { return n.Subnet.String() == id })
}

func (plan *Plan) byKey(q ipamapi.Request) *Network {
	return plan.find(func(n *Network) bool { return n.Hosts[q.Host] == q.Key })
}

func (plan *Plan) byName(name string, ipv6 bool) *Network {
	name = strings.TrimSpace(name)
	return plan.find(func(n *Network) bool {
		return name != "" && strings.TrimSpace(n.Name) == name && n.Subnet.Addr().Is6() == ipv6
	})
}

func (plan *Plan) find(match func(*Network) bool) *Network {
	if i := slices.IndexFunc(plan.Networks, match); i >= 0 {
		return plan.Networks[i]
	}
	return nil
}

func noOptions(q ipamapi.Request) error {
	if len(q.Options) > 0 {
		return server.Refuse("option server.%s is not known here; leave it out", slices.Min(slices.Collect(maps.Keys(q.Options))))
	}
	return nil
}
