package nft

import (
	"context"
	"errors"
	"fmt"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

const (
	// nftGroup is NFNLGRP_NFTABLES, the multicast group for changes to all tables.
	nftGroup = 7
	// damageBuffer is a socket buffer size that holds the notifications of a reload with ten thousand rules. If the
	// buffer overflows, the kernel reports the loss.
	damageBuffer = 4 << 20
)

// Watch calls damaged when another program removed rules of weft's tables, or rules of the FORWARD
// chains, which may include weft's, or added rules to weft's tables.
// It calls extended when the FORWARD chain of an IP family got a
// rule or a policy. It runs until ctx ends. There are no notifications for iptables-legacy.
func (f *Firewall) Watch(ctx context.Context, damaged func(), extended func(v6 bool)) error {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{NetNS: f.ns.fd()})
	if err != nil {
		return fmt.Errorf("open netfilter socket: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer func() {
		if stop() {
			_ = conn.Close()
		}
	}()
	if err := errors.Join(conn.SetReadBuffer(damageBuffer), conn.JoinGroup(nftGroup)); err != nil {
		return fmt.Errorf("listen to changes of nftables: %w", err)
	}
	for {
		msgs, err := conn.Receive()
		if ctx.Err() != nil {
			return nil
		}
		lost := errors.Is(err, unix.ENOBUFS)
		if err != nil && !lost {
			return fmt.Errorf("listen to changes of nftables: %w", err)
		}
		for _, m := range msgs {
			lost = lost || deletesRules(m, f.rs.Name) && !f.changesFeatures(m)
			lost = lost || addsRule(m, f.rs.Name) && !f.sent(m)
			if extendsForward(m) {
				extended(m.Data[0] == unix.NFPROTO_IPV6)
			}
		}
		if lost {
			damaged()
		}
	}
}

// changesFeatures reports whether a notification is about rules, chains or sets that f itself has replaced, because a
// feature came into use or fell out of it. That needs no repair. A rebuild also deletes the tables, which still counts.
func (f *Firewall) changesFeatures(m netlink.Message) bool {
	kind := int(m.Header.Type & 0xff)
	return f.sent(m) && (kind == unix.NFT_MSG_DELRULE || kind == unix.NFT_MSG_DELCHAIN || kind == unix.NFT_MSG_DELSET)
}

// sent reports whether a notification is about a change that f has made.
func (f *Firewall) sent(m netlink.Message) bool {
	return m.Header.PID != 0 && m.Header.PID == f.portID.Load()
}

// addsRule reports whether a change adds a rule to weft's inet or bridge table. A saved firewall without "flush ruleset"
// does so, and deletes nothing.
func addsRule(m netlink.Message, table string) bool {
	if m.Header.Type != unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWRULE || len(m.Data) < 4 {
		return false
	}
	changedTable, _, err := tableAndChain(m)
	return err == nil && changedTable == table && (m.Data[0] == unix.NFPROTO_INET || m.Data[0] == unix.NFPROTO_BRIDGE)
}

// portIDOf returns the port ID of a netlink socket, or 0 if it is unknown.
func portIDOf(sock *netlink.Conn) (id uint32) {
	raw, err := sock.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { // after a failure, the ID stays 0
		name, _ := unix.Getsockname(int(fd))
		if addr, ok := name.(*unix.SockaddrNetlink); ok {
			id = addr.Pid
		}
	})
	return id
}

// deletesRules reports whether a change removes something from weft's tables, or from a FORWARD chain.
// It ignores elements, which change with every container. It does not tell who made the change.
func deletesRules(m netlink.Message, table string) bool {
	if m.Header.Type>>8 != unix.NFNL_SUBSYS_NFTABLES || len(m.Data) < 4 {
		return false
	}
	kind := int(m.Header.Type & 0xff)
	switch kind {
	case unix.NFT_MSG_DELTABLE, unix.NFT_MSG_DELCHAIN, unix.NFT_MSG_DELRULE, unix.NFT_MSG_DELSET:
	default:
		return false
	}
	changedTable, chain, err := tableAndChain(m)
	if err != nil {
		return true
	}
	switch m.Data[0] {
	case unix.NFPROTO_INET, unix.NFPROTO_BRIDGE:
		return changedTable == table
	case unix.NFPROTO_IPV4, unix.NFPROTO_IPV6:
		return changedTable == "filter" && (chain == "FORWARD" || kind == unix.NFT_MSG_DELTABLE)
	}
	return false
}

// extendsForward reports whether a change adds a rule to a FORWARD chain of iptables, or sets its policy.
func extendsForward(m netlink.Message) bool {
	const subsystem = unix.NFNL_SUBSYS_NFTABLES << 8
	if m.Header.Type != subsystem|unix.NFT_MSG_NEWRULE && m.Header.Type != subsystem|unix.NFT_MSG_NEWCHAIN {
		return false
	}
	if len(m.Data) < 4 || m.Data[0] != unix.NFPROTO_IPV4 && m.Data[0] != unix.NFPROTO_IPV6 {
		return false
	}
	table, chain, err := tableAndChain(m)
	return err == nil && table == "filter" && chain == "FORWARD"
}

// tableAndChain returns the names in a notification. Only those about chains and rules name a chain.
func tableAndChain(m netlink.Message) (table, chain string, err error) {
	ad, err := netlink.NewAttributeDecoder(m.Data[4:])
	if err != nil {
		return "", "", err
	}
	chainAttribute := -1
	switch int(m.Header.Type & 0xff) {
	case unix.NFT_MSG_NEWCHAIN, unix.NFT_MSG_DELCHAIN:
		chainAttribute = unix.NFTA_CHAIN_NAME
	case unix.NFT_MSG_NEWRULE, unix.NFT_MSG_DELRULE:
		chainAttribute = unix.NFTA_RULE_CHAIN
	}
	for ad.Next() {
		switch int(ad.Type()) {
		case unix.NFTA_TABLE_NAME: // the first attribute of all messages
			table = ad.String()
		case chainAttribute:
			chain = ad.String()
		}
	}
	return table, chain, nil
}
