package ipam

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/ipam/poolstatus"
)

// addressChange follows an address request, to report a container that does not get the address of its name.
type addressChange struct{ poolstatus.AddressChange }

// expectAddress notes the address that is bound to a request's name, unless the user has chosen one. p may be nil.
func (p *pool) expectAddress(r addressRequest) (c addressChange) {
	if p == nil || r.name == "" || r.want.IsValid() || task.MatchString(r.container) {
		return c
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	a, reserved, second := p.AddressFor(p.bindingNameLocked(r))
	if reserved || second {
		return c
	}
	c.Container, c.From = r.container, a
	return c
}

// noteConflict keeps the reason why the expected address is unusable, without the advice after its semicolon.
func (c *addressChange) noteConflict(a netip.Addr, why error) {
	if a == c.From {
		c.Reason, _, _ = strings.Cut(why.Error(), ";")
	}
}

// reportChange logs that a container got another address than expected, and keeps that for the status.
func (i *IPAM) reportChange(p *pool, c addressChange, got netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.changes, got)
	if !c.From.IsValid() || c.From == got {
		return
	}
	if c.Reason == "" && p.leases.At(got) != nil && !p.Options.FallbackRange(p.Prefix).Contains(c.From) {
		c.Reason = "the DHCP server did not grant it again"
	}
	if c.Reason == "" {
		return
	}
	c.To = got
	maps.DeleteFunc(p.changes, func(a netip.Addr, _ poolstatus.AddressChange) bool { return !p.Taken(a) })
	p.changes[got] = c.AddressChange
	i.log.WithField("pool", p.Prefix.String()).Warnf("container %s gets %s instead of %s: %s", c.Container, c.To, c.From, c.Reason)
}

// addressChangesLocked lists the changes whose containers still run; p.mu is held.
func (p *pool) addressChangesLocked() (list []poolstatus.AddressChange) {
	for _, a := range slices.SortedFunc(maps.Keys(p.changes), netip.Addr.Compare) {
		if p.Taken(a) {
			list = append(list, p.changes[a])
		}
	}
	return list
}
