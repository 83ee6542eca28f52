// Package ledger makes an address server of a [System] that only keeps records of networks and addresses.
//
// It has no state. A record is created together with its mark in one request, so a call that was cut short anywhere
// is finished by the next one. Records without a mark are never changed or deleted.
package ledger

import (
	"context"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/internal/ipamapi"
)

// System is the site's address plan. Its spaces are separate plans, such as network views or VRFs.
type System interface {
	// Space checks a network's options, and returns the ID of the space that they select.
	Space(ctx context.Context, options map[string]string) (string, error)
	// Created returns the networks that have the mark, in all spaces.
	Created(ctx context.Context) ([]Network, error)
	// Networks returns those of a space with the subnet or, if that is the zero value, with the name.
	Networks(ctx context.Context, space string, subnet netip.Prefix, name string) ([]Network, error)
	// Container returns the container of networks with a subnet, or nil.
	Container(ctx context.Context, space string, subnet netip.Prefix) (*Network, error)
	// Children returns the networks and containers in a container.
	Children(ctx context.Context, container Network) ([]netip.Prefix, error)
	// CreateNetwork creates the request's subnet, or the container's next free one, with the mark and the host as its
	// user. It returns nil if the container is full.
	CreateNetwork(ctx context.Context, container Network, q ipamapi.Request) (*Network, error)
	// SetUsers stores n.Users.
	SetUsers(ctx context.Context, n Network) error
	// Occupied reports whether a network has anything in it besides the reserved gateway, which may be the zero value.
	Occupied(ctx context.Context, n Network, gateway netip.Addr) (bool, error)

	// At returns what uses an address, with or without a mark.
	At(ctx context.Context, n Network, a netip.Addr) ([]Address, error)
	// Marked returns at least the addresses whose mark has the fields that are set in m.
	Marked(ctx context.Context, n Network, m Mark) ([]Address, error)
	// CreateAddress creates the request's address, or the next free one.
	CreateAddress(ctx context.Context, n Network, m Mark, q ipamapi.Request) (netip.Addr, error)
	// Describe writes on a record who uses the address.
	Describe(ctx context.Context, a Address, q ipamapi.Request) error

	// Delete deletes a network or an address.
	Delete(ctx context.Context, ref string) error
}

// Network is the record of a network or a container.
type Network struct {
	Ref     string
	Space   string
	Subnet  netip.Prefix
	Router  netip.Addr // if the system knows one
	Unfit   string     // why it cannot give addresses to containers, and what to do
	Created bool       // it has the mark
	Users   []string   // see [User]; only a created network has them
	Notes   string     // people's text in the field that also holds Users
}

// Address is the record of an address.
type Address struct {
	Ref  string
	Addr netip.Addr
	Mark // the zero value if the record is not ours
}

// Mark says that an address is a host's, or reserved as the gateway.
type Mark struct {
	Host, Key string
	Gateway   bool
}

// User returns the word by which a network remembers a host's request.
func User(q ipamapi.Request) string { return q.Host + "/" + q.Key }

// Purpose says to people what an address is for.
func Purpose(m Mark, q ipamapi.Request) string {
	if m.Gateway {
		return "gateway"
	}
	words := []string{"spare"}
	if q.Endpoint != "" {
		words = []string{"container", q.Name, q.MAC}
	}
	if q.HostName != "" {
		words = append(words, "on", q.HostName)
	}
	return strings.Join(words, " ")
}

func (n Network) id() string {
	return strings.TrimSuffix(n.Subnet.String()+"@"+n.Space, "@")
}
