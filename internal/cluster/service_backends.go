package cluster

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
)

// maxServices bounds the service addresses of one network.
const maxServices = 512

// serve finds the containers behind each service address. byAddr has the container of each address.
func (v *View) serve(byAddr map[netip.Addr]candidate) {
	type behind struct{ service, shared, own []candidate }
	by := map[netip.Addr]*behind{}
	add := func(s netip.Addr, list func(*behind) *[]candidate, c candidate) {
		if !s.IsValid() {
			return
		}
		if holder, taken := byAddr[s]; taken {
			v.Conflicts = append(v.Conflicts, Conflict{
				ID: s.String(),
				Reason: fmt.Sprintf("%s is a service address of host %s and the address of a container of host %s, and leads to that container",
					s, c.name, holder.name),
				Remedy: "create the network with an --ip-range that does not have the service address",
			})
			return
		}
		v.Served[c.endpoint.ipv4()] = c.endpoint.Affinity
		if by[s] == nil {
			by[s] = &behind{}
		}
		to := list(by[s])
		*to = append(*to, c)
	}
	for _, a := range slices.SortedFunc(maps.Keys(byAddr), netip.Addr.Compare) {
		c := byAddr[a]
		if a.Is4() {
			add(c.endpoint.Service, func(b *behind) *[]candidate { return &b.service }, c)
			add(c.endpoint.Shared, func(b *behind) *[]candidate { return &b.shared }, c)
			add(c.endpoint.Own, func(b *behind) *[]candidate { return &b.own }, c)
		}
	}
	for i, s := range slices.SortedFunc(maps.Keys(by), netip.Addr.Compare) {
		if i == maxServices {
			v.Conflicts = append(v.Conflicts, Conflict{
				ID:     s.String(),
				Reason: fmt.Sprintf("the network has %d service addresses, and the first %d are served", len(by), i),
				Remedy: "spread the services over several networks",
			})
			break
		}
		b := by[s]
		if len(b.service) > 0 && len(b.shared)+len(b.own) > 0 || len(b.shared) > 0 && len(b.own) > 0 {
			v.Conflicts = append(v.Conflicts, Conflict{
				ID:     s.String(),
				Reason: fmt.Sprintf("%s is the address of several services, and leads to one", s),
				Remedy: "choose another vip or ip for the others",
			})
		}
		for _, a := range serving(v, s, b.service, b.shared, b.own) {
			v.Services[s] = append(v.Services[s], a.endpoint.ipv4())
		}
	}
}

// serving returns the containers that get new connections. Containers on unreachable hosts are the last resort: they
// may still run, if only their plugin has stopped. Draining containers come before them: they accept connections until
// they get their signal.
func serving(v *View, s netip.Addr, service, shared, own []candidate) []candidate {
	list, alone := service, false
	if len(list) == 0 {
		list = shared
	}
	if len(list) == 0 {
		list, alone = own, true
	}
	list = avoid(list, func(c candidate) bool { return c.lost })
	list = avoid(list, func(c candidate) bool { return c.unheard || c.unreachable && !c.guessed })
	list = avoid(list, func(c candidate) bool { return c.endpoint.Draining })
	if !alone {
		return list
	}
	last := list[0]
	for _, c := range list[1:] {
		if c.name != last.name && !c.unreachable && !last.unreachable {
			v.Conflicts = append(v.Conflicts, Conflict{
				ID:     s.String(),
				Reason: fmt.Sprintf("%s is the ip of containers on host %s and on host %s, and leads to the later one", s, last.name, c.name),
				Remedy: "wait until an update has stopped the former one, or choose another ip for one of them",
			})
		}
		if c.beats(last) {
			last = c
		}
	}
	return []candidate{last}
}

// avoid returns the list without the unwanted containers, or the whole list if no other would be left.
func avoid(list []candidate, unwanted func(candidate) bool) []candidate {
	if rest := slices.DeleteFunc(slices.Clone(list), unwanted); len(rest) > 0 {
		return rest
	}
	return list
}
