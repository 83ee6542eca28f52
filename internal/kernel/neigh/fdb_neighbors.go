package neigh

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtsock"
)

// Tables manages the entries of neighbor tables and forwarding databases.
type Tables struct {
	change *rtsock.Socket
	dumps  *rtsock.Socket // a separate socket, so that a long dump delays no change
	index  func(link string) (int, error)
}

// Open opens the sockets in the calling thread's network namespace. index returns a link's index,
// or datapath.ErrAbsent.
func Open(index func(link string) (int, error)) (*Tables, error) {
	change, err := rtsock.Open()
	if err != nil {
		return nil, err
	}
	change.Explain()
	dumps, err := rtsock.Open()
	if err == nil {
		err = dumps.Strict()
	}
	t := &Tables{change, dumps, index}
	if err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

// Close closes the sockets. No call may be running.
func (t *Tables) Close() {
	for _, s := range []*rtsock.Socket{t.change, t.dumps} {
		if s != nil {
			s.Close()
		}
	}
}

// Ensure creates or repairs the forwarding and neighbor entries of s. Their links must exist.
func (t *Tables) Ensure(ctx context.Context, s datapath.State, d *datapath.Done) error {
	err := t.forwards().ensure(ctx, t, s.Forwards, &d.Made.Forwards, func(link string, n int) { d.Say("vxlan %s: %d forwarding entries", link, n) })
	if err != nil {
		return err
	}
	return t.neighbors().ensure(ctx, t, s.Neighbors, &d.Made.Neighbors, func(link string, n int) { d.Say("bridge %s: %d neighbors", link, n) })
}

// Remove deletes the entries of s, except those that the kernel deletes with a link of s.
func (t *Tables) Remove(ctx context.Context, s datapath.State) error {
	return errors.Join(t.removeNeighbors(ctx, s), t.removeForwards(ctx, s))
}

// Owned adds to s the entries that lead to other hosts: those of its VXLAN devices, and of the
// bridges with one. It also adds the neighbors of bridges whose Rule leads to an egress gateway.
func (t *Tables) Owned(ctx context.Context, s *datapath.State) error {
	tunnelled := make(map[string]bool, len(s.VXLANs))
	for _, v := range s.VXLANs {
		tunnelled[v.Master] = true
		list, err := t.forwardsOf(ctx, v.Name, v.MAC)
		if err != nil {
			return err
		}
		s.Forwards = append(s.Forwards, list...)
	}
	for _, b := range s.Bridges {
		if !tunnelled[b.Name] && !slices.ContainsFunc(s.Rules, func(r datapath.Rule) bool { return r.Link == b.Name && !r.FallsThrough }) {
			continue
		}
		list, err := t.neighborsOf(ctx, b.Name)
		if err != nil {
			return err
		}
		s.Neighbors = append(s.Neighbors, list...)
	}
	return nil
}

// entry is a Forward or a Neighbor.
type entry[T any] interface {
	comparable
	fmt.Stringer
	Key() T
}

// entries has the functions that write and read one kind of entry.
type entries[T entry[T]] struct {
	link    func(T) string
	neigh   func(x T, index int) neigh
	replace func(T) int // replace returns the netlink flags that set an entry even if one exists
	read    func(ctx context.Context, link string) ([]T, error)
}

func (t *Tables) forwards() entries[datapath.Forward] {
	return entries[datapath.Forward]{func(f datapath.Forward) string { return f.Link }, forwardNeigh, replaceForward,
		func(ctx context.Context, link string) ([]datapath.Forward, error) {
			return t.forwardsOf(ctx, link, datapath.MAC{})
		}}
}

func (t *Tables) neighbors() entries[datapath.Neighbor] {
	return entries[datapath.Neighbor]{func(n datapath.Neighbor) string { return n.Link }, neighborNeigh,
		func(datapath.Neighbor) int { return unix.NLM_F_CREATE | unix.NLM_F_REPLACE }, t.neighborsOf}
}

// ntfSticky is NTF_STICKY of linux/neighbour.h, since Linux 4.20.
const ntfSticky = 1 << 6

// forwardNeigh sets both entries, the bridge's and the device's, in one message. The kernel handles
// the bridge's first. For the bridge, NUD_NOARP marks a static entry, and NUD_PERMANENT would mark
// an address of this host. The device requires NUD_PERMANENT or NUD_REACHABLE, and lets no entry
// with NUD_NOARP expire. Only a sticky entry stays when a port sends with its MAC: a container on
// this host may have the same one.
//
// Upstream: Linux 6.1.195: drivers/net/vxlan/vxlan_core.c, vxlan_fdb_add.
func forwardNeigh(f datapath.Forward, index int) neigh {
	n := neigh{family: unix.AF_BRIDGE, index: index, mac: f.MAC, dst: f.VTEP,
		state: unix.NUD_NOARP | unix.NUD_REACHABLE, flags: unix.NTF_SELF | unix.NTF_MASTER | ntfSticky}
	if f.MAC == (datapath.MAC{}) {
		n.state, n.flags = unix.NUD_PERMANENT, unix.NTF_SELF
	}
	return n
}

// replaceForward returns flags that append flood entries: the zero MAC has many of them, and the
// kernel rejects a replacement.
func replaceForward(f datapath.Forward) int {
	if f.MAC == (datapath.MAC{}) {
		return unix.NLM_F_CREATE | unix.NLM_F_APPEND
	}
	return unix.NLM_F_CREATE | unix.NLM_F_REPLACE
}

// neighborNeigh returns a permanent entry. The kernel's limit (gc_thresh3, 1024 by default) does
// not count permanent entries.
func neighborNeigh(n datapath.Neighbor, index int) neigh {
	family := byte(unix.AF_INET6)
	if n.Addr.Is4() {
		family = unix.AF_INET
	}
	return neigh{family: family, index: index, state: unix.NUD_PERMANENT, mac: n.MAC, dst: n.Addr}
}

func requests[T any](list []T, f func(T) *nl.NetlinkRequest) []*nl.NetlinkRequest {
	out := make([]*nl.NetlinkRequest, len(list))
	for i, x := range list {
		out[i] = f(x)
	}
	return out
}

// byLink groups a list by link, in the order in which the links appear.
func byLink[T any](list []T, link func(T) string) [][]T {
	place := make(map[string]int)
	var out [][]T
	for _, x := range list {
		i, ok := place[link(x)]
		if !ok {
			i = len(out)
			place[link(x)] = i
			out = append(out, nil)
		}
		out[i] = append(out[i], x)
	}
	return out
}

// ensure creates or repairs entries link by link, and adds the new ones to made. It calls report with the number of
// entries that it has changed on a link.
func (how entries[T]) ensure(ctx context.Context, t *Tables, all []T, made *[]T, report func(link string, n int)) error {
	for _, list := range byLink(all, how.link) {
		fresh, repaired, err := ensureEntries(ctx, t, how, list)
		*made = append(*made, fresh...)
		if err != nil {
			return err
		}
		if n := len(fresh) + repaired; n > 0 {
			report(how.link(list[0]), n)
		}
	}
	return nil
}

// ensureEntries creates or repairs entries of one link. If all are new, as for a container that
// starts on another host, it reads no table. If the kernel reports that one exists, possibly with
// another value, it reads the table once. For this check, all flood entries count as one.
//
// It returns the created entries even with an error, so that the caller can undo them. Repaired
// entries stay repaired, because their old values are not kept.
func ensureEntries[T entry[T]](ctx context.Context, t *Tables, how entries[T], list []T) (made []T, repaired int, err error) {
	name := how.link(list[0])
	index, err := t.index(name)
	if err != nil {
		return nil, 0, fmt.Errorf("%s: %s %w", list[0], name, err)
	}
	made, err = setEntries(ctx, t, list, func(x T) *nl.NetlinkRequest {
		n := how.neigh(x, index)
		n.flags &^= unix.NTF_MASTER | ntfSticky
		return n.request(unix.RTM_NEWNEIGH, unix.NLM_F_CREATE|unix.NLM_F_EXCL)
	})
	if err != nil {
		return made, 0, err
	}
	// Add the bridge's entry only now: the bridge may have learned the MAC on a local port,
	// from a container that was here before.
	ported := filter(made, func(x T) bool { return how.neigh(x, index).flags&unix.NTF_MASTER != 0 })
	_, err = setEntries(ctx, t, ported, func(x T) *nl.NetlinkRequest {
		n := how.neigh(x, index)
		n.flags = unix.NTF_MASTER | ntfSticky
		return n.request(unix.RTM_NEWNEIGH, how.replace(x))
	})
	if err != nil || len(made) == len(list) {
		return made, 0, err
	}
	have, err := how.read(ctx, name)
	if err != nil {
		return made, 0, err
	}
	is, known := make(map[T]bool, len(have)), make(map[T]bool, len(have))
	for _, x := range have {
		is[x], known[x.Key()] = true, true
	}
	set, err := setEntries(ctx, t, filter(list, func(x T) bool { return !is[x] }), func(x T) *nl.NetlinkRequest {
		return how.neigh(x, index).request(unix.RTM_NEWNEIGH, how.replace(x))
	})
	for _, x := range set {
		if known[x.Key()] {
			repaired++
		} else {
			made = append(made, x)
		}
	}
	return made, repaired, err
}

// setEntries sends a message for each entry and returns those that the kernel accepted. An existing
// entry is no error.
func setEntries[T entry[T]](ctx context.Context, t *Tables, list []T, message func(T) *nl.NetlinkRequest) (set []T, err error) {
	results, err := t.change.Batch(ctx, requests(list, message))
	for i, a := range results {
		switch {
		case a == nil:
			set = append(set, list[i])
		case err == nil && !errors.Is(a, unix.EEXIST):
			err = fmt.Errorf("%s: %w", list[i], a)
		}
	}
	return set, err
}

func filter[T any](list []T, keep func(T) bool) []T {
	var out []T
	for _, x := range list {
		if keep(x) {
			out = append(out, x)
		}
	}
	return out
}

// absent reports whether a deletion failed because there was nothing to delete: the entry or the
// link does not exist, or the device is not a port.
func absent(err error) bool {
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENODEV) || errors.Is(err, unix.EOPNOTSUPP)
}

// removeForwards deletes the forwarding entries of s, except those whose VXLAN device is deleted too.
func (t *Tables) removeForwards(ctx context.Context, s datapath.State) error {
	going := make(map[string]bool, len(s.VXLANs))
	for _, v := range s.VXLANs {
		going[v.Name] = true
	}
	var errs []error
	for _, list := range byLink(s.Forwards, t.forwards().link) {
		if !going[list[0].Link] {
			errs = append(errs, t.removeForwardsOf(ctx, list))
		}
	}
	return errors.Join(errs...)
}

// removeForwardsOf deletes the device's entries first. The bridge's entry does not name a VTEP, so
// it is deleted once the device has no entry left for the MAC. This needs a query: deleting an
// entry with another VTEP changes nothing, but succeeds.
func (t *Tables) removeForwardsOf(ctx context.Context, list []datapath.Forward) error {
	name := list[0].Link
	index, err := t.index(name)
	if errors.Is(err, datapath.ErrAbsent) {
		return nil
	}
	if err != nil {
		return err
	}
	about := func(f datapath.Forward, flags byte) neigh {
		return neigh{family: unix.AF_BRIDGE, index: index, mac: f.MAC, flags: flags}
	}
	// An entry without a VTEP exists only in the bridge.
	own := filter(list, func(f datapath.Forward) bool { return f.VTEP.IsValid() })
	err = t.dropEntries(ctx, requests(own, func(f datapath.Forward) *nl.NetlinkRequest {
		n := about(f, unix.NTF_SELF)
		n.dst = f.VTEP
		return n.request(unix.RTM_DELNEIGH, 0)
	}))
	list = filter(list, func(f datapath.Forward) bool { return f.MAC != (datapath.MAC{}) })
	results, e := t.change.Batch(ctx, requests(list, func(f datapath.Forward) *nl.NetlinkRequest {
		return about(f, unix.NTF_SELF).request(unix.RTM_GETNEIGH, 0)
	}))
	var free []datapath.Forward
	for i, a := range results {
		if absent(a) {
			free = append(free, list[i])
		}
	}
	err = errors.Join(err, e, t.dropEntries(ctx, requests(free, func(f datapath.Forward) *nl.NetlinkRequest {
		return about(f, unix.NTF_MASTER).request(unix.RTM_DELNEIGH, 0)
	})))
	if err != nil {
		return fmt.Errorf("remove forwarding entries of %s: %w", name, err)
	}
	return nil
}

// dropEntries sends delete requests. A missing entry is not an error.
func (t *Tables) dropEntries(ctx context.Context, reqs []*nl.NetlinkRequest) error {
	results, err := t.change.Batch(ctx, reqs)
	for _, a := range results {
		if err == nil && a != nil && !absent(a) {
			err = a
		}
	}
	return err
}

// removeNeighbors deletes the neighbor entries of s, except those whose bridge is deleted too.
func (t *Tables) removeNeighbors(ctx context.Context, s datapath.State) error {
	going := make(map[string]bool, len(s.Bridges))
	for _, b := range s.Bridges {
		going[b.Name] = !b.Existing
	}
	var errs []error
	for _, list := range byLink(s.Neighbors, t.neighbors().link) {
		if going[list[0].Link] {
			continue
		}
		index, err := t.index(list[0].Link)
		if errors.Is(err, datapath.ErrAbsent) {
			continue
		}
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if err := t.dropEntries(ctx, requests(list, func(n datapath.Neighbor) *nl.NetlinkRequest {
			return neighborNeigh(n, index).request(unix.RTM_DELNEIGH, 0)
		})); err != nil {
			errs = append(errs, fmt.Errorf("remove neighbors on %s: %w", list[0].Link, err))
		}
	}
	return errors.Join(errs...)
}

// forwardsOf returns the forwarding entries of a VXLAN device, except the one that the kernel keeps
// for the device's own MAC address. Entries that exist only in its bridge have a zero VTEP.
func (t *Tables) forwardsOf(ctx context.Context, link string, own datapath.MAC) ([]datapath.Forward, error) {
	list, err := t.read(ctx, unix.AF_BRIDGE, link)
	if err != nil {
		return nil, fmt.Errorf("list forwarding entries of %s: %w", link, err)
	}
	static, paired := make(map[datapath.MAC]bool), make(map[datapath.MAC]bool)
	for _, n := range list {
		if n.master && !n.vlan { // the bridge repeats an entry for every VLAN of its port
			static[n.mac] = n.state == unix.NUD_NOARP
		}
	}
	var out []datapath.Forward
	for _, n := range list {
		if n.master {
			continue
		}
		f := datapath.Forward{Link: link, MAC: n.mac, VTEP: n.dst, Altered: n.state&(unix.NUD_NOARP|unix.NUD_PERMANENT) == 0}
		if f.MAC != (datapath.MAC{}) {
			f.Altered = f.Altered || !static[f.MAC]
			paired[f.MAC] = true
		}
		out = append(out, f)
	}
	for _, n := range list {
		if n.master && !n.vlan && !paired[n.mac] && n.mac != own {
			out = append(out, datapath.Forward{Link: link, MAC: n.mac, Altered: true})
		}
	}
	return out, nil
}

// neighborsOf returns the permanent neighbor entries of a bridge.
func (t *Tables) neighborsOf(ctx context.Context, link string) ([]datapath.Neighbor, error) {
	list, err := t.read(ctx, unix.AF_UNSPEC, link)
	if err != nil {
		return nil, fmt.Errorf("list neighbors on %s: %w", link, err)
	}
	var out []datapath.Neighbor
	for _, n := range list {
		if n.state&unix.NUD_PERMANENT != 0 && n.dst.IsValid() {
			out = append(out, datapath.Neighbor{Link: link, Addr: n.dst, MAC: n.mac})
		}
	}
	return out, nil
}
