package netdev

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// shortcutTag marks the rules. The tunnel's name and the container's addresses follow. It must change with the rules'
// contents.
const shortcutTag = "weft shortcut 2 "

func tagOf(x datapath.Shortcut) string {
	words := []string{x.Tunnel}
	if own := x.Own; own != (datapath.Station{}) {
		words = append(words, own.MAC.String(), own.Addr4.String(), own.Addr6.String()) // "invalid IP" has two words
	}
	return shortcutTag + strings.Join(words, "|")
}

// shortcutOf reads the tag of a hook's rules. It returns no tunnel if there is none.
func shortcutOf(link string, rules []string) datapath.Shortcut {
	x := datapath.Shortcut{Link: link}
	for _, r := range rules {
		t, ok := strings.CutPrefix(r, shortcutTag)
		if !ok {
			continue
		}
		words := strings.Split(t, "|")
		x.Tunnel = words[0]
		if len(words) == 4 {
			_ = x.Own.MAC.UnmarshalText([]byte(words[1])) // a damaged tag fails the comparison in correct
			x.Own.Addr4, _ = netip.ParseAddr(words[2])
			x.Own.Addr6, _ = netip.ParseAddr(words[3])
		}
		break
	}
	return x
}

// createHook adds the chain of a link with its rules.
func createHook(b *nfBatch, table string, x datapath.Shortcut) {
	// Chain LINK forwards frames between a container and the tunnel directly. Frames that it accepts take the bridge.
	b.chain(table, x.Link, x.Link, unix.NF_NETDEV_INGRESS, 0)
	for _, r := range hookRules(x) {
		b.rule(table, r.chain, tagOf(x), r.exprs...)
	}
}

// hookRules returns the rules of a link's chain.
func hookRules(x datapath.Shortcut) (list ruleList) {
	if x.Own != (datapath.Station{}) {
		list = bridgeOnly(x.Link, x.Own)
	}
	if x.Link != x.Tunnel {
		// To containers on other hosts.
		list.add(x.Link, shortcutRule(datapath.ShortcutMap{Tunnel: x.Tunnel, Here: false}))
	}
	// To containers on this host.
	list.add(x.Link, shortcutRule(datapath.ShortcutMap{Tunnel: x.Tunnel, Here: true}))
	return list
}

// shortcutRule returns the rule that sends a frame directly to the link that the map has for its destination. Frames
// that are not IP do not match, because the kernel sets no layer 4 protocol for them. So ARP goes to the bridge, as
// does ICMPv6 with neighbor discovery: the bridge answers some requests for other devices. nft needs the match on the
// link's type to print ether daddr.
func shortcutRule(m datapath.ShortcutMap) []any {
	return slices.Concat([]any{meta(expr.MetaKeyL4PROTO, 0), is(expr.CmpOpNeq, 0, unix.IPPROTO_ICMPV6)}, ethernet,
		[]any{load(frame, 0, uint32(len(datapath.MAC{})), 0), lookup(m.Name(), 0, 0), fwd{0}})
}

var (
	ethernet = []any{meta(expr.MetaKeyIIFTYPE, 0), is(expr.CmpOpEq, 0, binary.NativeEndian.AppendUint16(nil, unix.ARPHRD_ETHER)...)}
	ipv6     = []any{meta(expr.MetaKeyPROTOCOL, 0), is(expr.CmpOpEq, 0, 0x86, 0xdd)}
)

// bridgeOnly returns the rules that send everything through the bridge except ordinary packets with the container's own
// addresses. The remaining packets bypass the table bridge weft, so it must have no reason to drop them.
func bridgeOnly(chain string, own datapath.Station) (list ruleList) {
	differs := func(base expr.PayloadBase, offset uint32, want []byte) []any {
		if len(want) == 0 { // the container has no address of this family
			return nil
		}
		return []any{load(base, offset, uint32(len(want)), 0), is(expr.CmpOpNeq, 0, want...)}
	}
	// The bridge table must see source addresses other than the container's own.
	list.add(chain, ethernet, differs(frame, 6, own.MAC[:]), accept)
	list.add(chain, ip, differs(packet, 12, own.Addr4.AsSlice()), accept)
	list.add(chain, ipv6, differs(packet, 8, own.Addr6.AsSlice()), accept)
	// Behind other headers, or in a later fragment, the ports cannot be read.
	list.add(chain, ipv6, []any{load(packet, 6, 1, 0), &expr.Range{Op: expr.CmpOpNeq, Register: register(0), FromData: []byte{unix.IPPROTO_TCP}, ToData: []byte{unix.IPPROTO_UDP}}}, accept)
	for _, client := range []uint16{68, 546} { // ports of DHCP clients
		// Replies of a DHCP server.
		list.add(chain, []any{meta(expr.MetaKeyL4PROTO, 0), is(expr.CmpOpEq, 0, unix.IPPROTO_UDP), load(transport, 2, 2, 0), is(expr.CmpOpEq, 0, binary.BigEndian.AppendUint16(nil, client)...)}, accept)
	}
	list.add(chain, ip, icmpType(5), accept) // ICMP redirect
	return list
}

// correct reports whether the chain is as weft creates it for x.
func (c nfChain) correct(x datapath.Shortcut) bool {
	return c.kind == "filter" && c.hook == unix.NF_NETDEV_INGRESS && c.priority == 0 && x.Tunnel != "" &&
		slices.Equal(c.links, []string{c.name}) && slices.Equal(c.rules, slices.Repeat([]string{tagOf(x)}, len(hookRules(x))))
}
