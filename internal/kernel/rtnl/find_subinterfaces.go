package rtnl

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtsock"
)

// AllSubInterfaces returns the macvlan and ipvlan interfaces in all network namespaces to which one of
// weft's may have been moved, without entering any. It reads the host first, so that it does not
// miss an interface that is moved into a container meanwhile.
//
// When a link moves to another namespace, the kernel gives the new namespace an ID in the link's old namespace. The
// kernel can list the links of any namespace that has an ID in the host's (Linux 5.0). If a container has moved a link
// on, the container's namespace knows the new one, but the host's may not. While such a namespace exists, or if a
// namespace cannot be queried, AllSubInterfaces returns an error.
// The containers of a nested engine do not count as such namespaces. If an interface that a container has moved on
// outlives that container, its endpoint counts as lost; DeleteEndpoint would have freed its address too.
func (l *Links) AllSubInterfaces(ctx context.Context) ([]datapath.Sub, error) {
	s, err := l.nsQuery()
	if err != nil {
		return nil, err
	}
	var out []datapath.Sub
	visited := map[int32]bool{}
	for next := []int32{s.own}; len(next) > 0; {
		for _, id := range next {
			subs, err := s.subs(ctx, id)
			if err != nil {
				return nil, fmt.Errorf("list links of network namespace %d: %w", id, err)
			}
			for _, x := range subs {
				out = append(out, x.Sub)
			}
			visited[id] = true
		}
		// Listing links makes the kernel assign IDs to the namespaces of their other ends.
		if next, err = s.known(ctx, s.own); err != nil {
			return nil, err
		}
		next = slices.DeleteFunc(next, func(id int32) bool { return visited[id] })
	}
	for id := range visited {
		ids, err := s.known(ctx, id)
		if err != nil {
			return nil, err
		}
		if slices.Contains(ids, unknown) {
			return nil, fmt.Errorf("network namespace %d may have moved links to one that is not known here", id)
		}
	}
	return out, nil
}

// nsQuery queries other network namespaces by their IDs in this one.
type nsQuery struct {
	*conn
	own int32
}

func (l *Links) nsQuery() (*nsQuery, error) {
	// A namespace has no ID for itself until one is assigned.
	self := int(l.self.Fd())
	if err := l.lib.SetNetNsIdByFd(self, unknown); err != nil && !errors.Is(err, unix.EEXIST) {
		return nil, fmt.Errorf("give this network namespace an identifier: %w", err)
	}
	own, err := l.lib.GetNetNsIdByFd(self)
	if err != nil {
		return nil, fmt.Errorf("look up this network namespace: %w", err)
	}
	return &nsQuery{l.dumps, int32(own)}, nil //nolint:gosec // namespace IDs have 32 bits
}

// foundSub is a sub-interface with its link.
type foundSub struct {
	datapath.Sub
	link Link
}

// subs returns the sub-interfaces in a namespace.
func (s *nsQuery) subs(ctx context.Context, id int32) ([]foundSub, error) {
	msgs, err := s.dump(ctx, id, unix.RTM_GETLINK, nl.NewIfInfomsg(unix.AF_UNSPEC), unix.IFLA_TARGET_NETNSID)
	if err != nil {
		return nil, err
	}
	var subs []foundSub
	at := map[int]int{} // at maps a link's index to its position in subs
	for _, m := range msgs {
		l, err := s.parse(m)
		if err != nil {
			return nil, err
		}
		if l.Kind != kindMacvlan && l.Kind != kindIPvlan {
			continue
		}
		x := datapath.Sub{MAC: l.MAC, Other: l.Another()}
		if id == s.own {
			x.Name = l.Name
		}
		at[l.Index] = len(subs)
		subs = append(subs, foundSub{x, l})
	}
	if len(subs) == 0 {
		return nil, nil
	}
	msgs, err = s.dump(ctx, id, unix.RTM_GETADDR, nl.NewIfAddrmsg(unix.AF_UNSPEC), unix.IFA_TARGET_NETNSID)
	if err != nil {
		return nil, err
	}
	for _, m := range msgs {
		a, err := parseAddress(m)
		if err != nil {
			return nil, err
		}
		if i, ok := at[a.Link]; ok && a.IsValid() {
			subs[i].Addrs = append(subs[i].Addrs, a.Addr())
		}
	}
	return subs, nil
}

// unknown is the ID that the kernel reports for a namespace that has none.
const unknown = -1

// known lists the namespaces that have an ID in another namespace, which the argument by identifies. It returns their
// IDs in the host's namespace.
func (s *nsQuery) known(ctx context.Context, by int32) ([]int32, error) {
	msgs, err := s.dump(ctx, by, unix.RTM_GETNSID, nl.NewRtGenMsg(), unix.NETNSA_TARGET_NSID)
	if err != nil {
		return nil, fmt.Errorf("list network namespaces that namespace %d knows: %w", by, err)
	}
	ids := make([]int32, len(msgs))
	for i, m := range msgs {
		ids[i] = unknown
		err := rtsock.EachAttr(m[4:], func(kind uint16, b []byte) error { // the one-byte header is padded to four bytes
			if kind == unix.NETNSA_CURRENT_NSID && len(b) == 4 {
				ids[i] = int32(binary.NativeEndian.Uint32(b)) //nolint:gosec // namespace IDs are signed
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return ids, nil
}

// dump dumps the objects in a namespace. For a namespace that has ended, the kernel returns EINVAL:
// its links are gone too, and there is nothing to wait for. The host's own namespace is queried
// first, so EINVAL cannot mean that the query itself is invalid.
//
// Upstream: Linux 6.1.195: net/core/rtnetlink.c, rtnl_get_net_ns_capable.
func (s *nsQuery) dump(ctx context.Context, id int32, kind int, head nl.NetlinkRequestData, target int) ([][]byte, error) {
	msgs, err := rtsock.Dump(ctx, func() ([][]byte, error) {
		req := nl.NewNetlinkRequest(kind, unix.NLM_F_DUMP)
		req.AddData(head)
		req.AddData(nl.NewRtAttr(target, nl.Uint32Attr(uint32(id))))
		return s.Execute(req, 0)
	})
	if errors.Is(err, unix.EINVAL) && id != s.own {
		return nil, nil
	}
	return msgs, err
}
