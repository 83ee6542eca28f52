package ipam

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/generatedname"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// displacedKeys starts the key of a displacement. The name that has lost its address follows.
const displacedKeys = "ipam/dhcp-displaced/"

// displacement says that the user has typed the address of one name for another. It lasts until the first name starts.
type displacement struct {
	Address netip.Addr
	By      string // the other name
}

// noteDisplaced records the names that lose an address to the name by.
func (i *IPAM) noteDisplaced(ctx context.Context, p *pool, a netip.Addr, by string) {
	i.recordDisplaced(ctx, i.namesWith(p, a), displacement{Address: a, By: by})
}

// namesWith returns the names that had an address last.
func (i *IPAM) namesWith(p *pool, a netip.Addr) []string {
	names := i.clients.NamesWith(p.Pool, a)
	p.mu.Lock()
	defer p.mu.Unlock()
	names = slices.DeleteFunc(names, func(name string) bool {
		bound := p.Named(name).Address
		return bound.IsValid() && bound != a // the name has moved to an address without a lease
	})
	if bound := allocator.Unqualified(p.At(a).Name); bound != "" {
		names = append(names, bound)
	}
	return names
}

func (i *IPAM) recordDisplaced(ctx context.Context, names []string, d displacement) {
	if d.By == "" { // Docker before 29 does not say whether this is the same container
		return
	}
	for _, name := range names {
		if name == d.By || generatedname.Match(name) || i.displaced.Get(name) == d {
			continue
		}
		i.log.Infof("%s loses %s, which is the fixed address of %s now", name, d.Address, d.By)
		if err := i.displaced.Put(ctx, name, d); err != nil {
			i.log.WithError(err).Debug("recording a displaced name failed")
		}
	}
}

// forgetDisplaced ends the displacement of a name in a subnet, or in any if that is zero. It reports whether there was
// one.
func (i *IPAM) forgetDisplaced(ctx context.Context, name string, subnet netip.Prefix) bool {
	a := i.displaced.Get(name).Address
	if !a.IsValid() || subnet.IsValid() && !subnet.Contains(a) {
		return false
	}
	if err := i.displaced.DeleteFunc(ctx, func(key string, _ displacement) bool { return key == name }); err != nil {
		i.log.WithError(err).Debug("deleting the record of a displaced name failed")
	}
	return true
}

// renameDisplaced replaces a name in all displacements. One between the two names ends, since they are one container.
func (i *IPAM) renameDisplaced(ctx context.Context, from, to string) error {
	for name, d := range i.displaced.All() {
		switch from {
		case name:
			name = to
		case d.By:
			d.By = to
		default:
			continue
		}
		if err := i.displaced.Put(ctx, name, d); err != nil {
			return err
		}
	}
	return i.displaced.DeleteFunc(ctx, func(name string, d displacement) bool { return name == from || name == d.By })
}

func (i *IPAM) displacedStatus() (list []poolstatus.DisplacedName) {
	all := i.displaced.All()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list = append(list, poolstatus.DisplacedName{Name: name, Address: all[name].Address, By: all[name].By})
	}
	return list
}
