package history

import (
	"net/netip"
	"time"

	"github.com/weftnet/weft/ipam/internal/allocator"
)

// open has the tenures that have not ended, by pool. A host may have hundreds of thousands.
type open struct {
	pools map[pool]*allocator.Table[held]
	last  *Tenure // the held.rest value that was stored last, shared by equal entries
}

type pool struct {
	space  string
	prefix netip.Prefix
}

// held is the compact form of a tenure. Its field rest has everything but the address and the start time; most tenures
// share one such value.
type held struct {
	from int64 // the tenure's beginning, in Unix nanoseconds
	rest *Tenure
}

// at returns a copy of the tenure of an address, or nil.
func (o *open) at(a Address) *Tenure {
	p := o.pools[pool{a.Space, a.Pool}]
	if p == nil {
		return nil
	}
	h := p.Get(a.Address)
	if h.rest == nil {
		return nil
	}
	t := *h.rest
	t.Address, t.From = a.Address, time.Unix(0, h.from).UTC()
	return &t
}

// set replaces the tenure of an address; nil removes it.
func (o *open) set(a Address, t *Tenure) {
	k := pool{a.Space, a.Pool}
	p := o.pools[k]
	if p == nil {
		p = &allocator.Table[held]{}
		o.pools[k] = p
	}
	if t == nil {
		p.Set(a.Address, held{})
		if p.Empty() {
			delete(o.pools, k)
		}
		return
	}
	rest := *t
	rest.Address, rest.From = netip.Addr{}, time.Time{}
	if o.last == nil || *o.last != rest {
		o.last = &rest
	}
	p.Set(a.Address, held{t.From.UnixNano(), o.last})
}

// addresses returns the addresses of a pool that have an open tenure.
func (h *History) addresses(k pool) (list []netip.Addr) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p := h.open.pools[k]; p != nil {
		for a := range p.All {
			list = append(list, a)
		}
	}
	return list
}

// NameAt returns the container of an address's open tenure, or "".
func (h *History) NameAt(a Address) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.open.at(a); t != nil {
		return t.Name
	}
	return ""
}

// OpenWithName returns the open tenures of a pool whose container is known.
func (h *History) OpenWithName(space string, prefix netip.Prefix) (list []Tenure) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.open.pools[pool{space, prefix}]
	if p == nil {
		return nil
	}
	for a, t := range p.All {
		if t.rest.Name != "" {
			list = append(list, *h.open.at(Address{space, prefix, a}))
		}
	}
	return list
}
