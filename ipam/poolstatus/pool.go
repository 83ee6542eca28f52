// Package poolstatus describes pools for `weft status`. It changes nothing, and needs the pool's lock.
package poolstatus

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/etcdclaims"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// Pool is the status of one pool.
type Pool struct {
	ID      string `json:"id"`
	Space   string `json:"space"`
	Pool    string `json:"pool"`
	SubPool string `json:"subPool,omitempty"`
	// MoreSubPools has the ranges of further networks that share the pool.
	MoreSubPools []string `json:"moreSubPools,omitempty"`
	// Size is the number of usable addresses in decimal: IPv6 pools have more than JSON numbers
	// can represent exactly. Outside the networks' ranges, only addresses in use count.
	Size string `json:"size"`
	Used uint64 `json:"used"` // addresses that this host uses
	// UsedByAll counts the addresses used by all hosts, in a shared space.
	UsedByAll uint64 `json:"usedByAll,omitempty"`
	// Blocks has the addresses that this host owns in a divided space. Free is how many of them are unassigned, in
	// decimal and at most 2^64-1.
	Blocks  []string `json:"blocks,omitzero"`
	Free    string   `json:"free,omitempty"`
	Gateway string   `json:"gateway,omitempty"`
	// OtherBlocks has the addresses of a divided space that other hosts have confirmed as theirs.
	OtherBlocks []string `json:"otherBlocks,omitempty"`
	// PreviousOnly means that containers get only the addresses that they had, until another host confirms Blocks.
	PreviousOnly bool `json:"previousOnly,omitempty"`
	// Resting counts the addresses in quarantine.
	Resting int    `json:"resting,omitempty"`
	Names   []Name `json:"names,omitempty"`
	// Stranded has addresses that were assigned some time ago and have no endpoint; only for
	// weft's own networks.
	Stranded []netip.Addr `json:"stranded,omitempty"`
	// Changes has the running containers that did not get the address of their name.
	Changes []AddressChange `json:"changes,omitempty"`
	// DHCP is set if the pool's addresses are leased.
	DHCP *leases.Status `json:"dhcp,omitempty"`
	// Server is set if an address server grants the addresses.
	Server *Server `json:"server,omitempty"`
	// Fallback counts the containers with an address of dhcp_fallback.
	Fallback int `json:"fallback,omitempty"`
	// Warning says in one line that the pool is nearly full, or why Fallback is not 0.
	Warning string `json:"warning,omitempty"`
	Remedy  string `json:"remedy,omitempty"` // what to do about the warning
}

// Shared reports whether the pool is in a shared space.
func (s Pool) Shared() bool { return space.Pool{Space: s.ID}.Shared() }

// Name is a container name that has an address in a pool.
type Name struct {
	// Name is a container's name, or NoName if the address was requested with --ip and the container's name is unknown.
	Name    string     `json:"name"`
	Address netip.Addr `json:"address"`
	MAC     string     `json:"mac,omitempty"` // the reserved MAC address, if any
	// Reserved means that the user configured the address, as opposed to weft keeping it from an earlier container.
	Reserved bool `json:"reserved"`
	// Held means that a container has the address. Otherwise, Released is the time of its release, if known.
	Held     bool      `json:"held"`
	Host     string    `json:"host,omitempty"` // the host that has the address, if it is another one
	Released time.Time `json:"released,omitzero"`
}

// AddressChange says why a container has another address than at its previous start.
type AddressChange struct {
	Container string     `json:"container"`
	From      netip.Addr `json:"from"`
	To        netip.Addr `json:"to"`
	Reason    string     `json:"reason"`
}

// SavedBinding is a name that had an address in a removed network. It gets that address again in a network with the
// same subnet and parent.
type SavedBinding struct {
	Name    string     `json:"name"`
	Address netip.Addr `json:"address"`
	Pool    string     `json:"pool"`
	Space   string     `json:"space"`
	Expires time.Time  `json:"expires"`
}

// Pin is an address of `weft address pin`.
type Pin struct {
	Name    string     `json:"name"`
	Address netip.Addr `json:"address"`
	Pool    string     `json:"pool"`
	Space   string     `json:"space"`
	Manual  bool       `json:"manual,omitempty"` // the user had chosen the address before
}

// IdleLease is an unexpired lease of a container that is stopped or removed.
type IdleLease struct {
	Name    string     `json:"name"`
	Address netip.Addr `json:"address"`
	Pool    string     `json:"pool"`
	Link    string     `json:"link"`
	Expires time.Time  `json:"expires"`
}

// StaticRange has addresses that the DHCP server of a link does not assign.
type StaticRange struct {
	Link  string `json:"link"`
	Range string `json:"range"` // FIRST-LAST, or one address
}

// DisplacedName is a name whose address has become the fixed address of another, and that has not started since.
type DisplacedName struct {
	Name    string     `json:"name"`
	Address netip.Addr `json:"address"`
	By      string     `json:"by"`
}

// NoName stands for the unknown name of a container that requested an address with --ip.
const NoName = "--ip"

// pool bundles the configuration, the allocator, the claim cache and the lease table of a pool.
type pool struct {
	*poolconfig.Config
	*allocator.Allocator
	claims *etcdclaims.Cache
	leases *leases.Table
}

// Of returns the status of a pool, without stranded addresses.
func Of(config *poolconfig.Config, al *allocator.Allocator, c *etcdclaims.Cache, l *leases.Table) Pool {
	p := pool{config, al, c, l}
	list := p.IDs()
	st := Pool{
		ID: list[0].String(), Space: p.Space, Pool: p.Prefix.String(), SubPool: list[0].RangeText(),
		Size: size(p).String(), Used: p.Len(),
	}
	if p.Shared() {
		st.Space, st.UsedByAll = p.SpaceName(), st.Used
		st.Used -= uint64(len(p.claims.Others()))
	}
	if p.Divided() {
		st.Space = p.SpaceName()
	}
	for _, id := range list[1:] {
		st.MoreSubPools = append(st.MoreSubPools, id.RangeText())
	}
	if gw := p.Gateway(list[0].Sub); gw.IsValid() {
		st.Gateway = gw.String()
	}
	st.Names = names(p)
	st.Fallback = unleased(p)
	st.Warning, st.Remedy = warning(p, st.Fallback)
	all, bound := p.HeldBack()
	st.Resting = all - bound
	st.DHCP = p.leases.Status()
	if st.DHCP != nil && st.Gateway == "" {
		st.Gateway = p.leases.Router()
	}
	return st
}

// names lists the container names to which an address is bound.
func names(p pool) []Name {
	reservations, bindings := p.Reservations(), p.Bindings()
	if len(reservations)+len(bindings) == 0 {
		return nil
	}
	out := make([]Name, 0, len(reservations)+len(bindings))
	host := func(a netip.Addr) string { h, _ := p.claims.Other(a); return h.Name }
	for name, r := range reservations {
		s := Name{Name: name, Address: r.Addr, Reserved: true, Held: p.Taken(r.Addr), Host: host(r.Addr)}
		if r.MAC != (options.MAC{}) {
			s.MAC = net.HardwareAddr(r.MAC[:]).String()
		}
		out = append(out, s)
	}
	for _, b := range bindings {
		name := b.Name
		if p.Named(name).Address != b.Address { // other hosts may keep several addresses for the name; list only the effective one
			continue
		}
		if allocator.IsNumber(name) {
			name = NoName
			if p.Taken(b.Address) {
				continue // an --ip address that is in use is not listed as a name
			}
		}
		out = append(out, Name{Name: allocator.Unqualified(name), Address: b.Address, Held: p.Taken(b.Address), Host: host(b.Address), Released: b.Released})
	}
	slices.SortFunc(out, func(a, b Name) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.Address.Compare(b.Address)) })
	return out
}

// Tenant returns the tenant of the pool, or "".
func (s Pool) Tenant() string { return space.TenantOf(s.Space) }
