package driver

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// wanted is the desired kernel state of one network, or of one endpoint if e is set.
type wanted struct {
	n     *network
	e     *endpoint
	left  bool // left is set after Leave, when the endpoint's link may have gone with the container.
	state datapath.State
}

// String names the network or endpoint. Only repair, which holds all locks, may call it for an endpoint.
func (w wanted) String() string {
	if w.e == nil {
		return "network " + record.Short(w.n.id)
	}
	return fmt.Sprintf("endpoint %s of network %s", record.Short(w.e.rec.ID), record.Short(w.n.id))
}

// logLocked returns a logger that names the network and the endpoint.
// The caller holds w.n.mu for writing.
func (w wanted) logLocked(d *Driver) logrus.FieldLogger {
	log := d.log.WithField("network", w.n.rec.ID)
	if w.e != nil {
		log = log.WithField("endpoint", w.e.rec.ID)
	}
	return log
}

// wanted returns the whole desired state, networks before endpoints.
func (d *Driver) wanted() []wanted {
	d.mu.Lock()
	defer d.mu.Unlock()
	var nets, eps []wanted
	for _, n := range d.networks {
		if n.deleting {
			continue
		}
		w := wanted{n: n, state: d.networkStateLocked(n)}
		w.state.Add(n.remote)
		nets = append(nets, w)
		for _, e := range n.endpoints {
			if !e.deleting {
				eps = append(eps, wanted{n: n, e: e, left: e.rec.Left, state: d.endpointStateLocked(n, e)})
			}
		}
	}
	slices.SortFunc(nets, func(a, b wanted) int { return cmp.Compare(a.n.rec.ID, b.n.rec.ID) })
	slices.SortFunc(eps, func(a, b wanted) int {
		return cmp.Or(cmp.Compare(a.n.rec.ID, b.n.rec.ID), cmp.Compare(a.e.rec.ID, b.e.rec.ID))
	})
	return append(nets, eps...)
}

// objectsOf returns the combined kernel objects of the given networks and endpoints.
func objectsOf(parts []wanted) (all datapath.State) {
	for _, w := range parts {
		all.Add(w.state)
	}
	return all
}

// forwards reports for which families a container needs forwarding.
func (d *Driver) forwards() (v4, v6 bool) {
	for _, w := range d.wanted() {
		v4, v6 = v4 || w.state.Forward4, v6 || w.state.Forward6
	}
	return v4, v6
}

// difference lists the changes that the kernel needs.
type difference struct {
	missing []wanted       // missing has only the objects that are missing or differ.
	lost    []wanted       // lost has the endpoints whose link is gone.
	stale   datapath.State // stale has the objects that exist with another value than the wanted one.
	stray   datapath.State // stray has the objects that exist and are not wanted.
}

// compare compares the kernel's state with the wanted one.
func (p *pass) compare(have datapath.State, want []wanted) difference {
	all := objectsOf(want)
	if p.starting {
		all.Forward4, all.Forward6 = false, false
	}
	lack := all.Minus(have)
	lack.Bridges = slices.DeleteFunc(lack.Bridges, func(b datapath.Bridge) bool { return b.Existing })
	lack.Parents = slices.DeleteFunc(lack.Parents, func(x datapath.Parent) bool { return x.Existing })
	// A sub-interface that is not on the host is in its container.
	lack.Children = slices.DeleteFunc(lack.Children, func(c datapath.Child) bool { return !c.Stays })
	// A recreated VXLAN device has lost its forwarding entries. It also has a new index, which fast path rules refer
	// to.
	for _, v := range lack.VXLANs {
		if !have.NoFastPaths {
			lack.FastPaths = append(lack.FastPaths, filter(all.FastPaths, func(s datapath.FastPath) bool { return s.Tunnel == v.Name })...)
		}
		lack.Forwards = append(lack.Forwards, filter(all.Forwards, func(f datapath.Forward) bool { return f.Link == v.Name })...)
	}
	var x difference
	if !lack.Empty() {
		is, lacks := have.Index(), lack.Index()
		for _, w := range want {
			if w.e != nil && !linked(is, w.state.Veths) {
				if !w.left {
					x.lost = append(x.lost, w)
				}
				continue
			}
			w.state = lacks.Within(w.state)
			if !w.state.Empty() {
				x.missing = append(x.missing, w)
			}
		}
		s := lacks.Within(have)
		x.stale = datapath.State{Elements: s.Elements, Sockets: s.Sockets}
	}
	x.stray = have.Without(all)
	return x
}

// linked reports whether all the given veth pairs exist.
func linked(is datapath.Index, list []datapath.Veth) bool {
	return len(is.Within(datapath.State{Veths: list}).Veths) == len(list)
}

func filter[T any](list []T, keep func(T) bool) []T {
	var out []T
	for _, v := range list {
		if keep(v) {
			out = append(out, v)
		}
	}
	return out
}
