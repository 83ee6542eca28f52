// Package ledger makes an address server of a [System] that only keeps records of networks and addresses.
//
// It has no state. A mark identifies the records that weft-ipam owns. A record is created together with its mark in one
// request, so the next call finishes a call that was interrupted at any point. Records without a mark are never changed
// or deleted.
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
	// Created returns the networks that have weft's ownership mark, in all spaces.
	Created(ctx context.Context) ([]Network, error)
	// Networks returns the networks of a space that have the subnet or, if subnet is the zero value, the name.
	Networks(ctx context.Context, space string, subnet netip.Prefix, name string) ([]Network, error)
	// Container returns the network container (a parent prefix) that has exactly this subnet, or nil.
	Container(ctx context.Context, space string, subnet netip.Prefix) (*Network, error)
	// Children returns the networks and network containers that are inside a network container.
	Children(ctx context.Context, container Network) ([]netip.Prefix, error)
	// CreateNetwork creates the request's subnet, or the container's next free one, with the mark and the host as its
	// user. It returns nil if the container is full.
	CreateNetwork(ctx context.Context, container Network, q ipamapi.Request) (*Network, error)
	// SetUsers writes the network's list of users, n.Users, to its record.
	SetUsers(ctx context.Context, n Network) error
	// Occupied reports whether a network has anything in it besides the reserved gateway, which may be the zero value.
	Occupied(ctx context.Context, n Network, gateway netip.Addr) (bool, error)

	// At returns the records that use an address, with or without a mark.
	At(ctx context.Context, n Network, a netip.Addr) ([]Address, error)
	// Marked returns at least the addresses whose mark has the fields that are set in m.
	Marked(ctx context.Context, n Network, m Mark) ([]Address, error)
	// CreateAddress creates the request's address, or the next free one.
	CreateAddress(ctx context.Context, n Network, m Mark, q ipamapi.Request) (netip.Addr, error)
	// Describe writes into an address's record which container uses it.
	Describe(ctx context.Context, a Address, q ipamapi.Request) error

	// Delete deletes a network or an address.
	Delete(ctx context.Context, ref string) error
}

// BatchCreator is a [System] that can create several addresses in one request.
type BatchCreator interface {
	// CreateAddresses creates the next free address for each request, marked with its host and key, and returns them in
	// that order. After an error, some of them may exist.
	CreateAddresses(ctx context.Context, n Network, requests []ipamapi.Request) ([]netip.Addr, error)
}

// OptionChecker is a [System] with options that suit only some networks.
type OptionChecker interface {
	// CheckOptions returns a refusal if a host cannot use the network with these options.
	CheckOptions(ctx context.Context, n Network, options map[string]string) error
}

// Network is the record of a network or of a network container (a parent prefix).
type Network struct {
	Ref     string
	Space   string
	Subnet  netip.Prefix
	Router  netip.Addr // the network's router, if the IPAM system knows one
	Unfit   string     // the reason why the network cannot give addresses to containers, with the remedy
	Created bool       // Created is set if the network has weft's ownership mark
	Users   []string   // the hosts that use the network, in the format of [User]; only a network that weft created has users
	Notes   string     // text that people wrote into the field that also holds Users
}

// Address is the record of an address.
type Address struct {
	Ref  string
	Addr netip.Addr
	Mark // Mark is the zero value if the record does not belong to weft
}

// Mark says that an address is a host's, or reserved as the gateway.
type Mark struct {
	Host, Key string
	Gateway   bool
}

// User returns the identifier under which a network records a host's request: HOST/KEY.
func User(q ipamapi.Request) string { return q.Host + "/" + q.Key }

// Purpose returns a human-readable description of what an address is for.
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
