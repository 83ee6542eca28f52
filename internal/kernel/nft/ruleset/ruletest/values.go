package ruletest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/google/nftables/expr"
	"go4.org/netipx"
)

// field is a property of a packet: nft's name for it, and its type.
type field struct{ name, typ string }

// sizes has the length in bytes of each type.
var sizes = map[string]int{
	"ifname": 16, "ipv4_addr": 4, "ipv6_addr": 16, "ether_addr": 6, "inet_proto": 1, "inet_service": 2, "nf_proto": 1,
	"ether_type": 2, "iface_type": 2, "iface_index": 4, "mark": 4, "classid": 4, "verdict": 4, "integer": 4, "byte": 1,
	"ct_dir": 1, "ct_state": 4, "ct_status": 4, "fib_addrtype": 4, "tcp_flag": 1, "presence": 1, "pkt_type": 1, "devgroup": 4,
}

// names has the symbolic values of each type. For a type of flags, the values are bits.
var names = map[string]map[uint32]string{
	"inet_proto":   {1: "icmp", 6: "tcp", 17: "udp", 58: "ipv6-icmp"},
	"nf_proto":     {2: "ipv4", 10: "ipv6"},
	"ether_type":   {0x0800: "ip", 0x0806: "arp", 0x86dd: "ip6"},
	"iface_type":   {1: "ether", 772: "loopback"},
	"verdict":      {0: "drop", 1: "continue", 2: "return"}, // these verdict codes are the interpreter's own, not the kernel's
	"ct_dir":       {0: "original", 1: "reply"},
	"ct_state":     {1: "invalid", 2: "established", 4: "related", 8: "new", 64: "untracked"},
	"ct_status":    {16: "snat", 32: "dnat"},
	"fib_addrtype": {1: "unicast", 2: "local", 3: "broadcast", 4: "anycast", 5: "multicast"},
	"tcp_flag":     {1: "fin", 2: "syn", 4: "rst", 8: "psh", 16: "ack"},
	"pkt_type":     {0: "host", 2: "multicast"},
	"devgroup":     {0: "default", 0x77656674: "weft"},
	"presence":     {0: "missing", 1: "exists"},
}

func isFlags(typ string) bool { return typ == "ct_state" || typ == "ct_status" || typ == "tcp_flag" }

var metaFields = map[expr.MetaKey]field{
	expr.MetaKeyIIFNAME: {"iifname", "ifname"}, expr.MetaKeyOIFNAME: {"oifname", "ifname"},
	25: {"meta ipsec", "presence"}, 26: {"meta iifkind", "ifname"}, 27: {"meta oifkind", "ifname"},
	expr.MetaKeyIIF: {"iif", "iface_index"}, expr.MetaKeyIIFTYPE: {"meta iiftype", "iface_type"},
	expr.MetaKeyNFPROTO: {"meta nfproto", "nf_proto"}, expr.MetaKeyPROTOCOL: {"meta protocol", "ether_type"},
	expr.MetaKeyL4PROTO: {"meta l4proto", "inet_proto"}, expr.MetaKeySKUID: {"meta skuid", "integer"},
	expr.MetaKeyMARK: {"meta mark", "mark"}, expr.MetaKeyPRIORITY: {"meta priority", "classid"},
	expr.MetaKeyIIFGROUP: {"iifgroup", "devgroup"}, expr.MetaKeyOIFGROUP: {"oifgroup", "devgroup"},
	expr.MetaKeyPKTTYPE: {"meta pkttype", "pkt_type"},
}

var ctFields = map[expr.CtKey]field{
	expr.CtKeySTATE: {"ct state", "ct_state"}, expr.CtKeySTATUS: {"ct status", "ct_status"},
	expr.CtKeyDIRECTION: {"ct direction", "ct_dir"}, expr.CtKeyMARK: {"ct mark", "mark"},
	expr.CtKeyPROTODST: {"ct original proto-dst", "inet_service"},
}

// headerFields has fields by their header, and their offset and length in bytes.
var headerFields = map[string]field{
	"ll 0 6": {"ether daddr", "ether_addr"}, "ll 6 6": {"ether saddr", "ether_addr"},
	"nh 12 4": {"ip saddr", "ipv4_addr"}, "nh 16 4": {"ip daddr", "ipv4_addr"},
	"nh 12 1": {"ip saddr", "ipv4_addr"}, "nh 16 1": {"ip daddr", "ipv4_addr"},
	"nh 8 16": {"ip6 saddr", "ipv6_addr"}, "nh 24 16": {"ip6 daddr", "ipv6_addr"},
	"nh 8 2": {"ip6 saddr", "ipv6_addr"}, "nh 24 2": {"ip6 daddr", "ipv6_addr"}, "nh 6 1": {"ip6 nexthdr", "inet_proto"},
	"nh 8 6": {"arp saddr ether", "ether_addr"}, "nh 14 4": {"arp saddr ip", "ipv4_addr"},
	"nh 18 6": {"arp daddr ether", "ether_addr"}, "nh 24 4": {"arp daddr ip", "ipv4_addr"},
	"th 0 2": {"th sport", "inet_service"}, "th 2 2": {"th dport", "inet_service"},
	"th 0 1": {"icmp type", "byte"}, "th 13 1": {"tcp flags", "tcp_flag"},
}

// headerField names a part of a header, if need be by its offset and length in bits.
func headerField(e *expr.Payload) field {
	base := []string{"ll", "nh", "th"}[e.Base]
	if f, ok := headerFields[fmt.Sprint(base, " ", e.Offset, " ", e.Len)]; ok {
		return f
	}
	return field{fmt.Sprintf("@%s,%d,%d", base, 8*e.Offset, 8*e.Len), "raw"}
}

// load returns what an expression reads from outside the headers, and into which register. For a statement that sets
// such a field, it returns the source register and set.
func load(e any) (f field, reg uint32, set, ok bool) {
	switch e := e.(type) {
	case *expr.Meta:
		return pick(metaFields, "meta key", e.Key), e.Register, e.SourceRegister, true
	case *expr.Ct:
		require(e.Direction == 0, "ct direction", e)
		return pick(ctFields, "ct key", e.Key), e.Register, e.SourceRegister, true
	case *expr.Fib:
		key := *e
		key.Register = 0
		return pick(map[expr.Fib]field{
			{FlagDADDR: true, ResultADDRTYPE: true}:                              {"fib daddr type", "fib_addrtype"},
			{FlagDADDR: true, FlagIIF: true, ResultADDRTYPE: true}:               {"fib daddr . iif type", "fib_addrtype"},
			{FlagSADDR: true, FlagIIF: true, ResultOIF: true, FlagPRESENT: true}: {"fib saddr . iif oif", "presence"},

			{FlagSADDR: true, FlagMARK: true, FlagIIF: true, ResultOIF: true, FlagPRESENT: true}: {"fib saddr . mark . iif oif", "presence"},
		}, "fib", key), e.Register, false, true
	case *expr.Rt:
		require(e.Key == 4, "rt key", e)
		return field{"rt ipsec", "presence"}, e.Register, false, true
	case *expr.Socket:
		require(e.Key == expr.SocketKeyTransparent, "socket key", e)
		return field{"socket transparent", "byte"}, e.Register, false, true
	case *expr.Exthdr:
		require(e.Op == expr.ExthdrOpIpv6 && e.Type == 44 && e.Offset == 2 && e.Len == 2, "extension header", e)
		return field{"frag frag-off", "inet_service"}, e.DestRegister, false, true
	}
	return field{}, 0, false, false
}

// inNetworkOrder reports whether the kernel has numbers of a type with the highest byte first.
func inNetworkOrder(typ string) bool { return typ == "inet_service" || typ == "ether_type" }

// format prints a value as nft does.
func format(typ string, b []byte) string {
	switch typ {
	case "ifname":
		if name, _, whole := bytes.Cut(b, []byte{0}); whole {
			return strconv.Quote(string(name))
		}
		return strconv.Quote(string(b) + "*")
	case "ipv4_addr", "ipv6_addr":
		a, _ := netip.AddrFromSlice(append(bytes.Clone(b), make([]byte, 16)...)[:sizes[typ]])
		return a.String()
	case "ether_addr":
		return net.HardwareAddr(b[:6]).String()
	case "raw":
		return fmt.Sprintf("%#x", b)
	}
	n := uint32(b[0])
	switch size := pick(sizes, "type", typ); {
	case inNetworkOrder(typ):
		n = uint32(binary.BigEndian.Uint16(b))
	case size == 2:
		n = uint32(binary.NativeEndian.Uint16(b))
	case size == 4:
		n = binary.NativeEndian.Uint32(b)
	}
	switch {
	case isFlags(typ) && n != 0:
		var set []string
		for bit := uint32(1); bit != 0; bit <<= 1 {
			if n&bit != 0 {
				set = append(set, pick(names[typ], typ, bit))
			}
		}
		return strings.Join(set, ",")
	case names[typ][n] != "":
		return names[typ][n]
	case typ == "mark":
		return fmt.Sprintf("0x%08x", n)
	case typ == "classid":
		return fmt.Sprintf("%x:%x", n>>16, n&0xffff)
	}
	return strconv.Itoa(int(n))
}

// parse converts a value from nft's syntax to the kernel's bytes.
func parse(typ, s string) []byte {
	b := make([]byte, pick(sizes, "type", typ))
	var n uint32
	switch typ {
	case "ifname":
		copy(b, s)
		return b
	case "ipv4_addr", "ipv6_addr":
		a := netip.MustParseAddr(s).AsSlice()
		require(len(a) == len(b), typ, s)
		return a
	case "ether_addr":
		return must(net.ParseMAC(s))
	case "classid":
		major, minor, _ := strings.Cut(s, ":")
		n = uint32(must(strconv.ParseUint(major, 16, 16))<<16 | must(strconv.ParseUint(minor, 16, 16)))
	default:
		values := map[string]uint32{}
		for value, name := range names[typ] {
			values[name] = value
		}
		for word := range strings.SplitSeq(s, ",") {
			value, ok := values[word]
			if !ok {
				value = uint32(must(strconv.ParseUint(word, 0, 32)))
			}
			n |= value
		}
	}
	switch {
	case inNetworkOrder(typ):
		binary.BigEndian.PutUint16(b, uint16(n))
	case len(b) == 1:
		b[0] = byte(n)
	case len(b) == 2:
		binary.NativeEndian.PutUint16(b, uint16(n))
	default:
		binary.NativeEndian.PutUint32(b, n)
	}
	return b
}

// parseRange returns the first and last value of a prefix, a range of ports or a single value.
func parseRange(typ, s string) (first, last []byte) {
	if p, err := netip.ParsePrefix(s); err == nil {
		return parse(typ, p.Addr().String()), netipx.PrefixLastIP(p).AsSlice()
	}
	if from, to, ok := strings.Cut(s, "-"); ok && typ == "inet_service" {
		return parse(typ, from), parse(typ, to)
	}
	return parse(typ, s), parse(typ, s)
}

// layout returns the parts of a concatenated type, and the register of each if the first one is in reg.
func layout(concat string, reg uint32) (types []string, regs []uint32) {
	for typ := range strings.SplitSeq(concat, " . ") {
		types, regs = append(types, typ), append(regs, reg)
		reg += uint32(pick(sizes, "type", typ)+3) / 4
	}
	return types, regs
}
