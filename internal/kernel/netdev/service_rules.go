package netdev

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

const (
	// mostFlows is the kernel's limit for what packets add to a map: two entries for each of a
	// container's connections. If there is no room, new connections to service addresses fail, of this
	// container alone.
	mostFlows = 1<<16 - 1
	// How long a connection without data is remembered: as long as conntrack does. What is left of a
	// closed one needs little more than the last packets.
	tcpLives, openingLives, closedLives, udpLives, pingLives = 5 * 24 * time.Hour, 10 * time.Minute, 30 * time.Second, time.Minute, 10 * time.Second
	// beforeShortcuts lets these see the container instead of the service address.
	beforeShortcuts = -500
)

// servicePort names the objects of a container.
type servicePort datapath.ServicePort

func (p servicePort) from() string     { return p.Link + ".from" }
func (p servicePort) to() string       { return p.Link + ".to" }
func (p servicePort) service() string  { return p.Link + ".service" } // packets from it for service addresses
func (p servicePort) flows() string    { return "flows_" + p.Link }
func (p servicePort) slots() string    { return "slots_" + p.Tunnel }
func (p servicePort) stations() string { return "stations_" + p.Tunnel }

// serviceTag marks the rules. The container's address and its tunnel follow. It must change when the
// rules do something else.
const serviceTag = "weft service 3 "

func (p servicePort) tag() string { return serviceTag + p.Addr.String() + " " + p.Tunnel }

// Types of keys and data, for printing.
const (
	nftIPAddr = 7
	nftProto  = 12
	nftPort   = 13
	nftMark   = 19
)

// create adds the objects of a container.
func (p servicePort) create(b *nfBatch, table string) {
	const flow = nftProto<<18 | nftPort<<12 | nftPort<<6 | nftIPAddr
	b.set(table, mapping{name: p.flows(), keyType: flow, keyLen: 16, dataType: nftIPAddr, dataLen: 4, dynamic: true})
	// Chain LINK.service chooses a task for a packet to a service address, and translates the destination.
	b.regular(table, p.service())
	// Chain LINK.from finds a container's packets and ARP requests for service addresses.
	b.chain(table, p.from(), p.Link, unix.NF_NETDEV_INGRESS, beforeShortcuts)
	// Chain LINK.to translates the source of a task's replies back to the service address.
	b.chain(table, p.to(), p.Link, unix.NF_NETDEV_EGRESS, 0)
	for _, r := range p.rules() {
		b.rule(table, r.chain, p.tag(), r.exprs...)
	}
}

// rules returns the rules that balance one container's connections to service addresses. The netdev family has no
// connection tracking, so the map flows_LINK has two entries for each connection, one for each direction.
// The packet's mark carries a slot or a task's address from one lookup to the next.
func (p servicePort) rules() (list ruleList) {
	// Service addresses are those with the service MAC address.
	list.add(p.from(), ip, []any{
		load(packet, 16, 4, 0), lookup(p.stations(), 0, 1), is(expr.CmpOpEq, 1, datapath.ServiceMAC[:]...),
		&expr.Verdict{Kind: expr.VerdictGoto, Chain: p.service()},
	})
	// No interface has a service address, so this rule answers ARP for it.
	list.add(p.from(), p.answer())
	// An earlier connection to a service may have used the same ports. Its entry would translate the replies.
	list.add(p.from(), ip, opens, connection(back, true), []any{load(packet, 16, 4, back+3), forget(p.flows(), back, back+3)})
	// A new connection chooses its task anew.
	list.add(p.service(), opens, connection(there, false), []any{load(packet, 16, 4, service), forget(p.flows(), there, service)})
	// Renew the entries of a known connection.
	list.add(p.service(), tcp(pushes), p.renew(tcpLives))
	list.add(p.service(), tcp(closes), p.renew(closedLives))
	list.add(p.service(), noTCP, p.renew(udpLives))
	// A known connection stays with its task, which may be the container itself. If the task is gone, later rules
	// choose another.
	list.add(p.service(), ports, p.known(), p.send(0))
	list.add(p.service(), ports, p.known(), p.reflect(0))
	// Hash the client to a slot, which the mark holds. Ports do not count if the service has client affinity.
	list.add(p.service(), ports, spread(0))
	list.add(p.service(), echo(8), spread(4))
	list.add(p.service(), p.affine())
	for _, x := range []struct {
		what []any
		key  func(uint32, bool) []any
		live time.Duration
	}{{tcp(0), connection, openingLives}, {noTCP, connection, udpLives}, {echo(8), ping, pingLives}} {
		// Send a new connection to the task of its slot, and record it.
		list.add(p.service(), x.what, p.chosen(), x.key(there, false), x.key(back, true), p.send(x.live))
		// The same if the task, which the mark holds here, is the container itself.
		list.add(p.service(), x.what, []any{again(task), load(packet, 16, 4, service)}, x.key(there, false), x.key(back, true), p.reflect(x.live))
	}
	own := p.Addr.As4()
	list.add(p.service(), echo(0), []any{load(packet, 16, 4, service), set(task, own[:]...)}, p.reflect(0)) // replies to its own ping
	list.add(p.service(), []any{&expr.Verdict{Kind: expr.VerdictDrop}})                                     // the bridge would flood it
	// Renew the entries of a connection.
	list.add(p.to(), ip, tcp(pushes), p.renewBack(tcpLives))
	list.add(p.to(), ip, tcp(closes), p.renewBack(closedLives))
	// Replies must come from the service address.
	list.add(p.to(), ip, ports, connection(0, false), p.rename())
	list.add(p.to(), ip, echo(0), ping(0, false), p.rename())
	// ICMP errors must quote the packet as the container sent it.
	list.add(p.to(), ip, echo(3), p.renameError())
	return list
}

// network creates the maps of a network.
func (p servicePort) network(b *nfBatch, table string) {
	b.set(table, mapping{name: p.slots(), keyType: nftIPAddr<<6 | nftMark, keyLen: 8, dataType: nftIPAddr, dataLen: 4})
	b.set(table, mapping{name: p.stations(), keyType: nftIPAddr, keyLen: 4, dataType: nftEtherAddr, dataLen: 6})
}

// Matches of packets. All but ip are for IPv4 packets alone.
var (
	ip    = []any{meta(expr.MetaKeyPROTOCOL, 0), is(expr.CmpOpEq, 0, 0x08, 0x00)}
	ports = []any{meta(expr.MetaKeyL4PROTO, 0), is(expr.CmpOpNeq, 0, unix.IPPROTO_ICMP)}
	noTCP = append(slices.Clip(ports), is(expr.CmpOpNeq, 0, unix.IPPROTO_TCP))
	// opens matches the first packet of a connection: SYN without ACK.
	opens = []any{meta(expr.MetaKeyL4PROTO, 0), is(expr.CmpOpEq, 0, unix.IPPROTO_TCP), load(transport, 13, 1, 0), and(0, 0x12), is(expr.CmpOpEq, 0, 0x02)}
)

// Flags of TCP.
const (
	pushes = 0x08
	closes = 0x01 | 0x04 // FIN, RST
)

// tcp matches TCP with one of these flags, or all with 0.
func tcp(flags byte) []any {
	list := []any{meta(expr.MetaKeyL4PROTO, 0), is(expr.CmpOpEq, 0, unix.IPPROTO_TCP)}
	if flags == 0 {
		return list
	}
	return append(list, load(transport, 13, 1, 0), and(0, flags), is(expr.CmpOpNeq, 0, 0))
}

// echo matches pings, or other ICMP messages, of one type.
func echo(kind byte) []any {
	return []any{meta(expr.MetaKeyL4PROTO, 0), is(expr.CmpOpEq, 0, unix.IPPROTO_ICMP), load(transport, 0, 1, 0), is(expr.CmpOpEq, 0, kind)}
}

// Registers of the rules. A connection has the protocol, both ports and an address.
const (
	there   = 0  // the connection from the container
	service = 3  // its address
	task    = 4  // where it leads
	back    = 8  // the connection of the answers
	mac     = 12 // two registers
	scratch = 14
)

// connection loads the protocol and both ports, swapped for the answers.
func connection(to uint32, swapped bool) []any {
	source, destination := uint32(0), uint32(2)
	if swapped {
		source, destination = 2, 0
	}
	return []any{meta(expr.MetaKeyL4PROTO, to), load(transport, source, 2, to+1), load(transport, destination, 2, to+2)}
}

// ping is the same for the identifier of a ping.
func ping(to uint32, _ bool) []any {
	return []any{meta(expr.MetaKeyL4PROTO, to), load(transport, 4, 2, to+1), load(transport, 4, 2, to+2)}
}

// answer answers an ARP request for a service address.
func (p servicePort) answer() []any {
	return []any{
		meta(expr.MetaKeyPROTOCOL, 0), is(expr.CmpOpEq, 0, 0x08, 0x06), load(packet, 6, 2, 0), is(expr.CmpOpEq, 0, 0, 1),
		load(packet, 24, 4, 3), lookup(p.stations(), 3, 4), is(expr.CmpOpEq, 4, datapath.ServiceMAC[:]...),
		load(packet, 8, 6, 0), load(packet, 14, 4, 2), // who asks
		set(6, 0, 2), write(packet, 6, 2, 6),
		write(packet, 8, 6, 4), write(packet, 14, 4, 3), write(packet, 18, 6, 0), write(packet, 24, 4, 2),
		write(frame, 0, 6, 0), write(frame, 6, 6, 4), meta(expr.MetaKeyIIF, 6), fwd{6},
	}
}

// known looks up where a connection leads.
func (p servicePort) known() []any {
	return slices.Concat(connection(there, false), []any{load(packet, 16, 4, service), lookup(p.flows(), there, task)}, through())
}

// spread marks a packet with the slot of its sender and the port, which is at this place of the header.
func spread(port uint32) []any {
	return slices.Concat([]any{load(packet, 12, 4, back), load(transport, port, 2, back+1)}, slot(8))
}

// affine does so with the sender alone, if the service keeps a client with one task.
func (p servicePort) affine() []any {
	return slices.Concat([]any{
		load(packet, 16, 4, service), set(task, binary.NativeEndian.AppendUint32(nil, datapath.AffineSlot)...), lookup(p.slots(), service, task),
		load(packet, 12, 4, back),
	}, slot(4))
}

// slot marks a packet with the hash of some bytes.
func slot(length uint32) []any {
	// Without a seed, each rule would have another one.
	return []any{
		&expr.Hash{SourceRegister: register(back), DestRegister: register(task), Length: length, Modulus: datapath.ServiceSlots, Seed: 1, Type: expr.HashTypeJenkins},
		mark(task),
	}
}

// chosen finds the task of the marked slot.
func (p servicePort) chosen() []any {
	return slices.Concat([]any{again(task), load(packet, 16, 4, service), lookup(p.slots(), service, task)}, through())
}

// renew lets both entries of a connection live on. Of one with the container itself, the answers renew the
// other entry.
func (p servicePort) renew(live time.Duration) []any {
	own := p.Addr.As4()
	return slices.Concat(p.known(), []any{remember(p.flows(), there, task, live), is(expr.CmpOpNeq, task, own[:]...)}, connection(back, true), []any{
		again(back + 3), remember(p.flows(), back, service, live),
	})
}

// renewBack does so for what comes back.
func (p servicePort) renewBack(live time.Duration) []any {
	return slices.Concat(connection(there, false), p.behind(), connection(back, true), []any{
		remember(p.flows(), there, task, live), again(back + 3), remember(p.flows(), back, service, live),
	})
}

// send leads a packet to a task, and remembers a new connection.
func (p servicePort) send(live time.Duration) []any {
	own := p.Addr.As4()
	list := []any{is(expr.CmpOpNeq, task, own[:]...), lookup(p.stations(), task, mac)}
	if live > 0 {
		// The port may be that of an earlier connection, with a task that has gone.
		list = slices.Concat(list, replace(p.flows(), there, task, live), []any{again(back + 3)}, replace(p.flows(), back, service, live))
	}
	return slices.Concat(list, []any{writeAddr(16, task), write(frame, 0, 6, mac)}, unmark(scratch), []any{&expr.Verdict{Kind: expr.VerdictAccept}})
}

// reflect gives a packet back to the container, which is the task itself. It comes from the service address,
// so the container answers there, and the answer is known.
func (p servicePort) reflect(live time.Duration) []any {
	own := p.Addr.As4()
	list := []any{is(expr.CmpOpEq, task, own[:]...)}
	if live > 0 {
		list = slices.Concat(list, replace(p.flows(), there, task, live), []any{load(packet, 16, 4, back+3)}, replace(p.flows(), back, task, live))
	}
	return append(list, writeAddr(12, service), writeAddr(16, task),
		load(frame, 6, 6, mac), write(frame, 0, 6, mac), set(mac, append(datapath.ServiceMAC[:], 0, 0)...), write(frame, 6, 6, mac),
		meta(expr.MetaKeyIIF, scratch), fwd{scratch})
}

// behind looks up the service address behind which a task answers. What the container sent to itself comes
// from there already.
func (p servicePort) behind() []any { return p.behindOf(load(packet, 12, 4, service)) }

func (p servicePort) behindOf(address expr.Any) []any {
	return slices.Concat([]any{address, lookup(p.flows(), there, task)}, through(),
		[]any{lookup(p.stations(), task, mac), is(expr.CmpOpEq, mac, datapath.ServiceMAC[:]...)})
}

// renameError lets an error quote a packet as the container sent it, to the service address. Or the container
// would not know of what the path carries, or that nobody listens. Behind the 8 bytes of the error is the
// quoted packet. The error's checksum makes up for the change: Linux does not check that of the quoted
// header, and newer kernels refuse a rule that writes a checksum there.
func (p servicePort) renameError() []any {
	const quoted, itsPorts = 8, 8 + 20
	return slices.Concat([]any{load(transport, quoted+9, 1, there), load(transport, itsPorts+2, 2, there+1), load(transport, itsPorts, 2, there+2)},
		p.behindOf(load(transport, quoted+16, 4, service)),
		[]any{&expr.Payload{
			OperationType: expr.PayloadWrite, Base: transport, Offset: quoted + 16, Len: 4, SourceRegister: register(task),
			CsumType: expr.CsumTypeInet, CsumOffset: 2,
		}})
}

// rename lets a task's answer come from the service address.
func (p servicePort) rename() []any { return append(p.behind(), writeAddr(12, task)) }
