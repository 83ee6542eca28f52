package driver

import (
	"context"

	"github.com/weftnet/weft/driver/internal/unclaimed"
	"github.com/weftnet/weft/internal/datapath"
)

// findings is the result of one check of the kernel.
type findings struct {
	objects   datapath.State // objects has the objects that are missing, unwanted, or have another value.
	parts     map[any]bool   // parts has each *network and *endpoint that is gone or being deleted, or whose record is unsaved.
	unclaimed bool           // unclaimed is set if objects without a record are new, or their ports are not reserved.
	mayExpose bool           // mayExpose is set if the objects may let packets pass that should not.
}

func (f findings) none() bool { return f.objects.Empty() && len(f.parts) == 0 && !f.unclaimed }

// meets reports whether two checks found the same difference.
func (f findings) meets(o findings) bool {
	for part := range f.parts {
		if o.parts[part] {
			return true
		}
	}
	return f.unclaimed && o.unclaimed || !f.objects.Index().Within(o.objects).Empty()
}

// idle reports whether there is nothing to repair. It holds no lock while it reads the kernel, so a call in progress
// may look like damage. Only a difference that it finds twice counts, because a repair blocks all calls. Damage never
// looks like a call in progress: the driver's tables change before the kernel gains an object, and after the kernel
// loses one.
func (p *pass) idle(ctx context.Context) (bool, error) {
	first, err := p.check(ctx)
	if err != nil || first.none() || p.starting { // While the plugin starts, no call is in progress, so one check is enough.
		return first.none(), err
	}
	second, err := p.check(ctx)
	p.found = second
	return !first.meets(second), err
}

// check reads the kernel and compares it with the records. It changes nothing.
func (p *pass) check(ctx context.Context) (f findings, err error) {
	have, err := p.d.kernel.Owned(ctx)
	if err != nil {
		return f, err
	}
	p.d.noServices.Store(have.NoServices)
	f.parts = map[any]bool{}
	for _, w := range append(p.d.abandonedEndpoints(have), p.lostEndpoints(have)...) {
		f.parts[w.e] = true
	}
	p.d.mu.Lock()
	for _, n := range p.d.networks {
		if n.deleting {
			f.parts[n] = true
		}
		for _, e := range n.endpoints {
			if e.deleting || e.unsaved {
				f.parts[e] = true
			}
		}
	}
	p.d.mu.Unlock()
	diff := p.compare(have, p.d.wanted())
	left, rest := p.d.splitUnclaimed(diff.stray)
	f.unclaimed = !p.d.knowsUnclaimed(left) || len(unclaimed.Unheld(left)) > 0
	f.objects.Add(rest)
	f.objects.Add(diff.stale)
	for _, w := range append(diff.missing, diff.lost...) {
		f.objects.Add(w.state)
	}
	f.mayExpose = !rest.Empty() || mayExpose(f.objects, have)
	return f, nil
}
