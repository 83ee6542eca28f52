package rtnl

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// eventBuffer holds the notifications while a thousand containers start. If it overflows, the kernel
// reports the loss.
const eventBuffer = 4 << 20

// Watch calls damaged when one of weft's links that belongs to a network is deleted, set down, or loses an address,
// when a container is removed from its bridge, and when the addresses of a parent change: the kernel deletes the routes
// that have one as their source. If weft has routing rules, it also calls damaged when a rule up to their priority
// changes, and in any case when another program's policy routing or a /1 route of IPv4 comes or goes.
// It does so too when a bridge of the host's that a network uses is created again, and when an on-link IPv6 prefix
// comes or goes.
// weft's own changes may count too. It calls moved when a link or an address changes through which other hosts
// may reach this one. It does not watch other routes, or settings. It runs until ctx ends.
func (l *Links) Watch(ctx context.Context, damaged, moved func()) error {
	if err := l.events.SetReadBuffer(eventBuffer); err != nil {
		return fmt.Errorf("listen to changes of links: %w", err)
	}
	for _, group := range []uint32{
		unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV6_RULE, unix.RTNLGRP_IPV4_ROUTE,
		unix.RTNLGRP_IPV6_ROUTE,
	} {
		if err := l.events.JoinGroup(group); err != nil {
			return fmt.Errorf("listen to changes of links: %w", err)
		}
	}
	moved() // changes before the subscription were missed
	stop := context.AfterFunc(ctx, func() { _ = l.events.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	for {
		msgs, err := l.events.Receive()
		if ctx.Err() != nil {
			return nil
		}
		lost := errors.Is(err, unix.ENOBUFS)
		if err != nil && !lost {
			return fmt.Errorf("listen to changes of links: %w", err)
		}
		moves, changesVeth := lost, lost
		for _, m := range msgs {
			changesVeth = changesVeth || l.changesVeth(m)
			lost, moves = lost || l.damages(ctx, m), moves || l.movesHost(m)
		}
		if lost {
			damaged()
		}
		if moves {
			moved()
		}
		if changesVeth && l.AfterVethChange != nil {
			l.AfterVethChange()
		}
	}
}

func (l *Links) changesVeth(m netlink.Message) bool {
	if m.Header.Type != unix.RTM_NEWLINK && m.Header.Type != unix.RTM_DELLINK {
		return false
	}
	x, err := l.dumps.parse(m.Data)
	return err == nil && x.Kind == "veth"
}

// damages reports whether a change removes something that a network needs. Containers come and go all the time. If the
// link may be a container's, damages queries its current state: the kernel replies once the reported change is
// complete.
func (l *Links) damages(ctx context.Context, m netlink.Message) bool {
	switch m.Header.Type {
	case unix.RTM_DELLINK:
		x, err := l.dumps.parse(m.Data)
		if err == nil && x.isQueue() { // a rate-limited container cannot send without its queue link
			return x.mine && l.exists(datapath.QueuedOn(x.Name))
		}
		return err == nil && x.mine && x.ofNetwork()
	case unix.RTM_NEWLINK:
		x, err := l.dumps.parse(m.Data)
		if err == nil && l.bridgeReturned(x) {
			return true
		}
		if err != nil || !x.mine || x.isQueue() || x.Kind == "veth" && (x.Master != 0 || x.inOVS()) || x.Kind != "veth" && (x.Up || !x.ofNetwork()) {
			return false
		}
		if _, starting := l.starting.Load(x.Name); starting {
			return false
		}
		now, err := l.dumps.get(x.Name)
		return err == nil && now.mine && (now.Kind == "veth" && now.Master == 0 || !now.Up)
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		if len(m.Data) < unix.SizeofIfAddrmsg {
			return false
		}
		x, err := l.dumps.at(int(binary.NativeEndian.Uint32(m.Data[4:])))
		if err != nil || !x.mine {
			return err == nil && l.leadsToContainers(ctx, x)
		}
		return m.Header.Type == unix.RTM_DELADDR && x.ofNetwork()
	case unix.RTM_NEWROUTE, unix.RTM_DELROUTE:
		return changesSplitDefault(m.Data) || changesOnLinkPrefix(m.Data)
	case unix.RTM_NEWRULE, unix.RTM_DELRULE:
		return l.displacesRules(m.Data) || changesPolicyRouting(m.Data)
	default:
		return false
	}
}

// leadsToContainers reports whether a link is the parent of a host sub-interface.
func (l *Links) leadsToContainers(ctx context.Context, parent Link) bool {
	all, err := l.List(ctx)
	return err == nil && slices.ContainsFunc(all, func(x Link) bool {
		return x.mine && x.ofNetwork() && (x.Kind == kindMacvlan || x.Kind == kindIPvlan) && x.parentAmong(all).Index == parent.Index
	})
}

// movesHost reports whether a change affects a link or an address that may lead to other hosts.
// Containers' links, which come and go all the time, never do.
func (l *Links) movesHost(m netlink.Message) bool {
	switch m.Header.Type {
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		x, err := l.dumps.parse(m.Data)
		return err == nil && m.Data[0] == unix.AF_UNSPEC && !x.mine && x.Kind != "veth"
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		if len(m.Data) < unix.SizeofIfAddrmsg || m.Data[3] != unix.RT_SCOPE_UNIVERSE {
			return false
		}
		x, err := l.dumps.at(int(binary.NativeEndian.Uint32(m.Data[4:])))
		return err != nil || !x.mine // the link may be deleted already
	default:
		return false
	}
}

// ofNetwork reports whether a link belongs to a network, and not to a container.
func (l Link) ofNetwork() bool {
	return l.Kind != "veth" && (l.Kind != kindMacvlan && l.Kind != kindIPvlan || strings.HasPrefix(l.Name, datapath.HostSubInterfacePrefix))
}
