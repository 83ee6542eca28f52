package rtnl

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// RemoveSubInterface deletes the sub-interface of a parent that has the address a in a container, without entering the
// container. It deletes only a link that this instance created, and returns [datapath.ErrAbsent] if there is none.
func (l *Links) RemoveSubInterface(ctx context.Context, parent string, a netip.Addr) error {
	link, err := l.change.get(parent)
	if err != nil {
		return fmt.Errorf("parent %s %w", parent, err)
	}
	s, err := l.nsQuery()
	if err != nil {
		return err
	}
	ids, err := s.known(ctx, s.own)
	if err != nil {
		return err
	}
	for _, id := range ids {
		subs, err := s.subs(ctx, id)
		if err != nil {
			return fmt.Errorf("list links of network namespace %d: %w", id, err)
		}
		for _, x := range subs {
			if id != s.own && x.link.Ours() && x.link.peer == link.lowerFor(x.link.Kind).index && slices.Contains(x.Addrs, a) {
				return s.removeIn(id, x.link)
			}
		}
	}
	return fmt.Errorf("sub-interface of %s with address %s %w", parent, a, datapath.ErrAbsent)
}

// removeIn deletes a link in another namespace.
func (s *nsQuery) removeIn(id int32, link Link) error {
	req := s.request(unix.RTM_DELLINK, unix.NLM_F_ACK, linkInfo(link.Index, false))
	req.AddData(nl.NewRtAttr(unix.IFLA_TARGET_NETNSID, nl.Uint32Attr(uint32(id))))
	if _, err := s.Execute(req, 0); err != nil {
		return fmt.Errorf("remove %s %s in network namespace %d: %w", link.Kind, link.Name, id, err)
	}
	return nil
}
