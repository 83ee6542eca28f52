package netdev

import (
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// How long a connection is remembered in which the client has sent no data yet: until the container answers, and after
// that.
const (
	synLives, datagramLives = 10 * time.Second, 30 * time.Second
	waitingLives            = 2 * time.Minute
)

// returnPath names the objects of a network. Frames that the host itself sends into the network pass enter,
// those of the tunnel arrive, and those of containers to the gateway leave. What goes into the tunnel passes depart.
type returnPath datapath.ReturnPath

func (p returnPath) enter() string   { return p.Tunnel + ".enter" }
func (p returnPath) arrive() string  { return p.Tunnel + ".arrive" }
func (p returnPath) leave() string   { return p.Tunnel + ".leave" }
func (p returnPath) depart() string  { return p.Tunnel + ".depart" }
func (p returnPath) away() string    { return p.Tunnel + ".away" }
func (p returnPath) renew() string   { return p.Tunnel + ".renew" }
func (p returnPath) flow() string    { return p.Tunnel + ".flow" }
func (p returnPath) ports() string   { return "ports_" + p.Tunnel }
func (p returnPath) hosts() string   { return "hosts_" + p.Tunnel }
func (p returnPath) returns() string { return "returns_" + p.Tunnel }

// chains are those of a network, the ones that others continue with last.
func (p returnPath) chains() []nfChain {
	hook := func(name, link string, hook uint32) nfChain {
		return nfChain{name: name, kind: "filter", links: []string{link}, hook: hook}
	}
	return []nfChain{
		hook(p.enter(), p.Bridge, unix.NF_NETDEV_EGRESS), hook(p.arrive(), p.Tunnel, unix.NF_NETDEV_INGRESS),
		hook(p.leave(), p.Bridge, unix.NF_NETDEV_INGRESS), hook(p.depart(), p.Tunnel, unix.NF_NETDEV_EGRESS),
		{name: p.away()}, {name: p.renew()}, {name: p.flow()},
	}
}

// returnTag marks the rules. The bridge and the MAC addresses follow. It must change with the rules' contents.
const returnTag = "weft return 4 "

func (p returnPath) tag() string {
	return returnTag + p.Bridge + " " + p.Gateway.String() + " " + p.Host.String()
}

// network creates the sets of a network. A host is in its set twice, so that a rule can compare two hosts.
func (p returnPath) network(b *nfBatch, table string) {
	b.set(table, mapping{name: p.ports(), keyType: nftProto<<12 | nftIPAddr<<6 | nftPort, keyLen: 12})
	b.set(table, mapping{name: p.hosts(), keyType: nftMark<<6 | nftMark, keyLen: 8})
	b.set(table, mapping{name: p.returns(), keyType: nftProto<<24 | nftIPAddr<<18 | nftPort<<12 | nftIPAddr<<6 | nftPort, keyLen: 20, dataType: nftMark, dataLen: 4, dynamic: true})
}

// create adds the chains.
func (p returnPath) create(b *nfBatch, table string) {
	for _, c := range slices.Backward(p.chains()) {
		if len(c.links) == 0 {
			b.regular(table, c.name)
		} else {
			b.chain(table, c.name, c.links[0], c.hook, 0)
		}
	}
	for _, r := range p.rules() {
		b.rule(table, r.chain, p.tag(), r.does...)
	}
}

// Registers: a connection takes the first five.
const (
	host  = 8
	other = 9
)

func (p returnPath) rules() (list []serviceRule) {
	add := func(chain string, does ...[]any) { list = append(list, serviceRule{chain, slices.Concat(does...)}) }
	sender := load(frame, 8, 4, host)
	known := append(ways(false), lookup(p.returns(), 0, host))
	// A client may come by another host than before. As to the mark, see through.
	moved := slices.Concat(known, []any{mark(host), again(host), load(frame, 8, 4, other), in(p.hosts(), host, true), p.change(dynsetDelete, 0)})

	// What this host sends to a published port comes from its own MAC address, not from the gateway's. No container
	// can set a mark: without it, such an address does not leave this host.
	own := []any{load(frame, 6, 6, host), is(expr.CmpOpEq, host, p.Host[:]...)}
	add(p.enter(), ip, p.published(), wide(host, p.Host), []any{write(frame, 6, 6, host)})
	add(p.enter(), ip, own, moved)
	add(p.enter(), own, []any{set(host, p.Host[2:]...), mark(host)})
	fromHost := []any{load(frame, 6, 2, host), is(expr.CmpOpEq, host, p.Host[:2]...)}
	add(p.depart(), fromHost, []any{again(host), is(expr.CmpOpNeq, host, p.Host[2:]...), &expr.Verdict{Kind: expr.VerdictDrop}})
	add(p.depart(), fromHost, []any{&expr.Verdict{Kind: expr.VerdictGoto, Chain: p.flow()}})
	// With br_netfilter, what a container sends to a port of this host does not pass enter: the bridge translates it,
	// and sends it on from the container's own MAC address. Its source is this host's address (SetHairpinAs).
	add(p.depart(), ip, p.published(), []any{load(packet, 12, 4, host), is(expr.CmpOpEq, host, p.Host[2:]...)},
		wide(host, p.Host), []any{write(frame, 6, 6, host), &expr.Verdict{Kind: expr.VerdictGoto, Chain: p.flow()}})

	// Only answers reach this host at that address.
	toHost := []any{load(frame, 0, 6, host), is(expr.CmpOpEq, host, p.Host[:]...)}
	renew := []any{&expr.Verdict{Kind: expr.VerdictJump, Chain: p.renew()}}
	add(p.arrive(), ip, toHost, renew)
	add(p.arrive(), ip, toHost, p.known(), []any{is(expr.CmpOpEq, host, p.Host[2:]...)},
		wide(host, p.Gateway), []any{write(frame, 0, 6, host), &expr.Verdict{Kind: expr.VerdictAccept}})
	add(p.arrive(), toHost, []any{&expr.Verdict{Kind: expr.VerdictDrop}})
	// Only of hosts is it remembered where packets come from, not of containers. With br_netfilter, tracking would
	// mix these connections with those that came in here, and change their ports.
	add(p.arrive(), ip, p.published(), fromHost, []any{
		sender, is(expr.CmpOpNeq, host, p.Host[2:]...), load(frame, 8, 4, other), in(p.hosts(), host, false),
		&expr.Notrack{}, &expr.Verdict{Kind: expr.VerdictGoto, Chain: p.flow()},
	})

	add(p.flow(), moved)
	add(p.flow(), unmark(host))
	add(p.flow(), tcp(pushes), ways(false), []any{sender, p.change(unix.NFT_DYNSET_OP_UPDATE, tcpLives)})
	add(p.flow(), tcp(closes), ways(false), []any{sender, p.change(unix.NFT_DYNSET_OP_UPDATE, closedLives)})
	add(p.flow(), opens, ways(false), []any{sender, p.change(unix.NFT_DYNSET_OP_ADD, synLives)})
	add(p.flow(), tcp(0), ways(false), []any{sender, p.change(unix.NFT_DYNSET_OP_ADD, waitingLives)})
	add(p.flow(), noTCP, known, []any{sender, p.change(unix.NFT_DYNSET_OP_UPDATE, waitingLives)})
	add(p.flow(), noTCP, ways(false), []any{sender, p.change(unix.NFT_DYNSET_OP_ADD, datagramLives)})

	// Answers let the connection live on at both hosts, and go to the one that they are for. If that is another one,
	// the bridge sends them there.
	for _, x := range []struct {
		what []any
		live time.Duration
	}{{accepts, waitingLives}, {tcp(pushes), tcpLives}, {tcp(closes), closedLives}, {noTCP, waitingLives}} {
		add(p.renew(), x.what, p.known(), []any{set(host, p.Host[2:]...), p.change(unix.NFT_DYNSET_OP_UPDATE, x.live)})
	}
	add(p.leave(), ip, renew)
	add(p.leave(), ip, p.known(), []any{is(expr.CmpOpNeq, host, p.Host[2:]...), mark(host), &expr.Verdict{Kind: expr.VerdictGoto, Chain: p.away()}})
	add(p.away(), []any{again(host), again(other), in(p.hosts(), host, false), write(frame, 2, 4, host)}, unmark(host), []any{
		set(host, p.Host[0], p.Host[1], 0, 0), write(frame, 0, 2, host), meta(expr.MetaKeyIIF, host), fwd{host},
	})
	add(p.away(), []any{&expr.Verdict{Kind: expr.VerdictDrop}}) // the host is gone: the bridge would flood it
	return list
}

// accepts matches a container's answer to the first packet of a connection: SYN with ACK.
var accepts = []any{meta(expr.MetaKeyL4PROTO, 0), is(expr.CmpOpEq, 0, unix.IPPROTO_TCP), load(transport, 13, 1, 0), and(0, 0x12), is(expr.CmpOpEq, 0, 0x12)}

// wide loads a MAC address into two registers.
func wide(to uint32, mac datapath.MAC) []any { return []any{set(to, append(mac[:], 0, 0)...)} }

// published matches packets to a published port.
func (p returnPath) published() []any {
	return []any{meta(expr.MetaKeyL4PROTO, 0), load(packet, 16, 4, 1), load(transport, 2, 2, 2), in(p.ports(), 0, false)}
}

// ways loads a connection: the protocol, the client and its port, the container and its port.
func ways(answer bool) []any {
	client, container := uint32(0), uint32(1)
	if answer {
		client, container = 1, 0
	}
	return []any{
		meta(expr.MetaKeyL4PROTO, 0), load(packet, 12+4*client, 4, 1), load(transport, 2*client, 2, 2),
		load(packet, 12+4*container, 4, 3), load(transport, 2*container, 2, 4),
	}
}

// known looks up the host to which an answer goes.
func (p returnPath) known() []any { return append(ways(true), lookup(p.returns(), 0, host)) }

// change adds, renews or deletes the entry of a connection.
func (p returnPath) change(operation uint32, live time.Duration) expr.Any {
	return &expr.Dynset{SrcRegKey: register(0), SrcRegData: register(host), SetName: p.returns(), Operation: operation, Timeout: live}
}

// in ends the rule if the set has no such key, or, with not, if it has.
func in(name string, key uint32, not bool) expr.Any {
	return &expr.Lookup{SourceRegister: register(key), SetName: name, Invert: not}
}
