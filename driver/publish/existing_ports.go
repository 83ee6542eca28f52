package publish

import (
	"iter"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// existingPorts has the ports that an endpoint has already and that no requested mapping has matched yet. There may be
// thousands, so they are indexed instead of compared one by one.
type existingPorts struct {
	all  []record.PublishedPort
	free map[record.PublishedPort]bool
	by   map[containerPort][]record.PublishedPort
}

// containerPort identifies a container port by protocol, address and number.
type containerPort struct {
	proto datapath.Proto
	at    netip.AddrPort
}

func newExistingPorts(all []record.PublishedPort) existingPorts {
	c := existingPorts{all, make(map[record.PublishedPort]bool, len(all)), make(map[containerPort][]record.PublishedPort, len(all))}
	for _, p := range all {
		c.free[p] = true
		at := containerPort{p.Proto, p.Container}
		c.by[at] = append(c.by[at], p)
	}
	return c
}

// keep marks ports as matched by a requested mapping.
func (c existingPorts) keep(ports []record.PublishedPort) {
	for _, p := range ports {
		delete(c.free, p)
	}
}

// has reports whether all the ports exist and are unmatched.
func (c existingPorts) has(ports []record.PublishedPort) bool {
	return !slices.ContainsFunc(ports, func(p record.PublishedPort) bool { return !c.free[p] })
}

// candidates returns the unmatched ports that lead to the mapping's container ports, from a host port that the mapping
// allows, if any.
func (c existingPorts) candidates(w Wish) iter.Seq[record.PublishedPort] {
	return func(yield func(record.PublishedPort) bool) {
		for _, t := range w.targets {
			for _, p := range c.by[containerPort{w.proto, t.to}] {
				port := p.Host.Port()
				if !c.free[p] || w.first != 0 && p.Host.IsValid() && (port < w.first || port > w.last) {
					continue
				}
				if !yield(p) {
					return
				}
			}
		}
	}
}

// find returns the ports that satisfy the mapping, or nil.
func (c existingPorts) find(w Wish) []record.PublishedPort {
	if ports := w.withHostPort(w.first); c.has(ports) {
		return ports
	}
	if w.more > 0 {
		return c.findRange(w)
	}
	for p := range c.candidates(w) {
		if ports := w.withHostPort(p.Host.Port()); c.has(ports) {
			return ports
		}
	}
	return nil
}

// part returns the existing ports that satisfy a part of the mapping, and the rest of the mapping with the same port
// number. A mapping may be partial because another endpoint held the host's ports of one family until now.
func (c existingPorts) part(w Wish) (reused []record.PublishedPort, rest Wish) {
	if w.more > 0 {
		return c.partOf(w, w.first)
	}
	for p := range c.candidates(w) {
		if p.Host.IsValid() {
			if reused, rest = c.partOf(w, p.Host.Port()); len(reused) > 0 {
				return reused, rest
			}
		}
	}
	return nil, w
}

// partOf is like part, for one given host port number.
func (c existingPorts) partOf(w Wish, port uint16) (reused []record.PublishedPort, rest Wish) {
	rest = Wish{proto: w.proto, first: port, last: port, more: w.more}
	for i, want := range w.withHostPort(port) {
		if found := c.pieces(want); found != nil {
			reused = append(reused, found...)
		} else {
			rest.targets = append(rest.targets, w.targets[i])
		}
	}
	if len(reused) == 0 {
		return nil, w
	}
	return reused, rest
}

// findRange finds a range in a record that lists each port separately, and leaves the record as it is. A record that
// was rebuilt from the kernel has that form, and a stored one may have it.
func (c existingPorts) findRange(w Wish) []record.PublishedPort {
	if reused, rest := c.partOf(w, w.first); len(reused) > 0 && len(rest.targets) == 0 {
		return reused
	}
	return nil
}

// pieces returns the unmatched ports that together form the wanted port or range, or nil.
func (c existingPorts) pieces(want record.PublishedPort) (found []record.PublishedPort) {
	if c.free[want] {
		return []record.PublishedPort{want}
	}
	lacking := int(want.More) + 1
	for _, p := range c.all {
		if want.More > 0 && c.free[p] && covers(want, p) {
			lacking -= int(p.More) + 1
			found = append(found, p)
		}
	}
	if lacking != 0 {
		return nil
	}
	return found
}

// covers reports whether q is p or a part of it.
func covers(p, q record.PublishedPort) bool {
	at := int(q.Container.Port()) - int(p.Container.Port())
	return p.Proto == q.Proto && p.Container.Addr() == q.Container.Addr() && p.Host.Addr() == q.Host.Addr() &&
		at >= 0 && at+int(q.More) <= int(p.More) && (!p.Host.IsValid() || at == int(q.Host.Port())-int(p.Host.Port()))
}
