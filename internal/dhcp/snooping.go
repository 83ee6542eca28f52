package dhcp

import (
	"slices"
	"time"
)

// A switch with DHCP snooping may drop a DHCPv4 message whose chaddr is not the source of its frame. A switch with port
// security counts each source, and a hypervisor may pass only the link's own. So an exchange has up to two senders. It
// uses the second one too once the first has met silence.

// sender is a source MAC address, with the codec of the messages that are sent from it.
type sender struct {
	codec
	source [6]byte
	// passesSnooping means that the source is the chaddr of the messages.
	passesSnooping bool
}

// senderBit is the bit of a transaction ID in which the two senders of an exchange differ. So a reply shows which of
// them the server has heard, however late it comes.
const senderBit = 1

// chooseSenders returns the senders of a client's messages, the preferred one first. The socket is open.
func (x *exchange) chooseSenders(s Identity) []sender {
	xid, linkMAC := x.conn.xid, x.conn.linkMAC
	if x.within.Addr().Is6() { // DHCPv6 has no chaddr
		return []sender{{codec: &v6{identity: s, xid: [3]byte(xid[1:]), within: x.within}, source: linkMAC}}
	}
	fromLink := sender{codec: &v4{identity: s, xid: xid}, source: linkMAC}
	xid[3] ^= senderBit
	if s.Probe {
		return []sender{fromLink, {codec: &v4{identity: s.withChaddr(linkMAC), xid: xid}, source: linkMAC, passesSnooping: true}}
	}
	if s.Gone || x.client.MayUseClientMAC == nil || !x.client.MayUseClientMAC(x.link, x.within.Addr()) {
		return []sender{fromLink}
	}
	fromClient := sender{codec: &v4{identity: s, xid: xid}, source: s.MAC, passesSnooping: true}
	if snooping, _ := x.client.snoops(x.link); snooping {
		return []sender{fromClient, fromLink}
	}
	if s.Idle {
		return []sender{fromLink}
	}
	return []sender{fromLink, fromClient}
}

// withChaddr returns a probe with the MAC address of the host. It keeps its client identifier and has no name, so that
// servers leave the host's lease as it is.
//
// A probe never names that address first, because a server that ignores client identifiers takes it for the host.
func (s Identity) withChaddr(mac [6]byte) Identity {
	s.ClientID = (&v4{identity: s}).clientID()
	s.ByMAC = false
	s.MAC = mac
	s.Name = ""
	return s
}

// fallbackAttempt is the first attempt of a request that uses both senders.
const fallbackAttempt = 2

// fallbackDelay returns the time until that attempt: 3.5 s by default. It has no jitter, and so leaves each sender the
// 3 s for which a server may ping an address.
func (x *exchange) fallbackDelay() time.Duration { return (x.waits[0] + x.waits[1]) * 7 / 8 }

// activeSenders returns the senders of the current attempt.
func (x *exchange) activeSenders() []sender {
	if x.attempt < fallbackAttempt {
		return x.senders[:1]
	}
	return x.senders
}

// unconfirmedSenders returns the senders of a message that gets no reply. Since the plugin's start, there may have been
// no reply that shows which of them works.
func (x *exchange) unconfirmedSenders() []sender {
	if _, known := x.client.snoops(x.link); known {
		return x.senders[:1]
	}
	return x.senders
}

// preferSender notes that a server has replied to a sender. A reply to a probe says nothing about the switch: the
// server may ignore unknown MAC addresses.
func (x *exchange) preferSender(index int) {
	if len(x.senders) == 1 || x.probe {
		return
	}
	if index > 0 {
		slices.Reverse(x.senders)
	}
	x.client.noteSnooping(x.link, x.senders[0].passesSnooping)
}

func (c *Client) noteSnooping(link string, snooping bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.snooping == nil {
		c.snooping = map[string]bool{}
	}
	c.snooping[link] = snooping
}

func (c *Client) snoops(link string) (snooping, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	snooping, known = c.snooping[link]
	return snooping, known
}
