// Package report describes pools for `weft status`. It changes nothing, and needs the pool's lock.
package report

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/claims"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/networks"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
	"github.com/weftnet/weft/ipam/stock"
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
	Used uint64 `json:"used"` // by this host
	// UsedByAll counts the addresses used by all hosts, in a shared space.
	UsedByAll uint64 `json:"usedByAll,omitempty"`
	// Blocks has the addresses that this host owns in a space that hosts divide, and Free is how many of
	// these nobody has, in decimal and at most 2^64-1.
	Blocks  []string `json:"blocks,omitzero"`
	Free    string   `json:"free,omitempty"`
	Gateway string   `json:"gateway,omitempty"`
	// Resting counts the addresses in quarantine.
	Resting int    `json:"resting,omitempty"`
	Names   []Name `json:"names,omitempty"`
	// Stranded has addresses that were assigned some time ago and have no endpoint; only for
	// weft's own networks.
	Stranded []netip.Addr `json:"stranded,omitempty"`
	// DHCP is set if the pool's addresses are leased.
	DHCP *leases.Status `json:"dhcp,omitempty"`
	// Server is set if an address server grants the addresses.
	Server *stock.Status `json:"server,omitempty"`
	// Fallback counts the containers with an address of dhcp_fallback.
	Fallback int `json:"fallback,omitempty"`
	// Warning says in one line that the pool is nearly full, or why Fallback is not 0.
	Warning string `json:"warning,omitempty"`
	Remedy  string `json:"remedy,omitempty"` // what to do about it
}

// Shared reports whether the pool is in a shared space.
func (s Pool) Shared() bool { return space.Pool{Space: s.ID}.Shared() }

// Name is a name that has an address in a pool.
type Name struct {
	// Name is a container's name, or NoName if the address was requested by number and the
	// container's name is unknown.
	Name    string     `json:"name"`
	Address netip.Addr `json:"address"`
	MAC     string     `json:"mac,omitempty"` // if one is reserved
	// Reserved means configured by the user, not kept because a container of that name had it.
	Reserved bool `json:"reserved"`
	// Held means that a container has the address. Otherwise, Released is the time of its release, if known.
	Held     bool      `json:"held"`
	Host     string    `json:"host,omitempty"` // the host that has the address, if it is another one
	Released time.Time `json:"released,omitzero"`
}

// NoName stands for the unknown name of a container that requested an address by number.
const NoName = "--ip"

// pool has the parts of a pool.
type pool struct {
	*networks.Terms
	*book.Book
	claims *claims.Book
	leases *leases.Book
}

// Of returns the status of a pool, without stranded addresses.
func Of(t *networks.Terms, b *book.Book, c *claims.Book, l *leases.Book) Pool {
	p := pool{t, b, c, l}
	list := p.Ranges()
	st := Pool{
		ID: space.ID{Pool: p.Pool, Sub: list[0]}.String(), Space: p.Space, Pool: p.Prefix.String(),
		Size: size(p).String(), Used: p.Len(),
	}
	if p.Shared() {
		st.Space, st.UsedByAll = p.SpaceName(), st.Used
		st.Used -= uint64(len(p.claims.Others()))
	}
	if p.Divided() {
		st.Space = p.SpaceName()
	}
	if sub := list[0]; sub.IsValid() {
		st.SubPool = sub.String()
	}
	for _, sub := range list[1:] {
		st.MoreSubPools = append(st.MoreSubPools, sub.String())
	}
	if gw := p.Gateway(list[0]); gw.IsValid() {
		st.Gateway = gw.String()
	}
	st.Names = names(p)
	st.Fallback = unleased(p)
	st.Warning, st.Remedy = warning(p, st.Fallback)
	all, kept := p.HeldBack()
	st.Resting = all - kept
	st.DHCP = p.leases.Status()
	if st.DHCP != nil && st.Gateway == "" {
		st.Gateway = p.leases.Router()
	}
	return st
}

// names lists the names that keep an address.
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
		if p.Named(name).Address != b.Address { // other hosts keep several for the name
			continue
		}
		if book.IsNumber(name) {
			if name = NoName; p.Taken(b.Address) {
				continue // an address in use like any other
			}
		}
		out = append(out, Name{Name: name, Address: b.Address, Held: p.Taken(b.Address), Host: host(b.Address), Released: b.Released})
	}
	slices.SortFunc(out, func(a, b Name) int { return cmp.Or(cmp.Compare(a.Name, b.Name), a.Address.Compare(b.Address)) })
	return out
}
