package ruletest

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// defaults has the properties that a test case may give a packet, as NAME=VALUE, with their default values.
var defaults = map[string]string{
	"iif": "eth0", "oif": "eth0", "mark": "0", "priority": "0:0",
	"iifgroup": "default", "oifgroup": "default", // "weft" for a link that weft created
	"smac": "02:00:00:00:00:01", "dmac": "02:00:00:00:00:02",
	"flags":  "syn", // TCP flags
	"type":   "8",   // ICMP type
	"length": "100", // UDP length, including the header
	"dns":    "0",   // first byte of the flags of a DNS message in UDP; 128 is a response
	"tos":    "0",
	"frag":   "0",  // offset of the fragment in bytes
	"target": "::", // target address of neighbor discovery
	"sha":    "",   // sender's MAC address in ARP, if it is not smac

	"ct": "new", "status": "0", "dir": "original", "ctmark": "0",
	"ctport": "0",       // destination port of the connection before translation
	"to":     "unicast", // the destination's type; "link" is a local address of iif
	"rpf":    "exists",  // whether the route to the source leads through iif
	"ipsec":  "missing",
	"uid":    "",  // user ID of the local sender
	"socket": "",  // "0" if a local socket listens
	"random": "0", // result of numgen and jhash, before the modulus
	"limit":  "",  // "over" if a rate limit is exceeded
}

// packet has the link, network and transport header, and other fields by nft's names. A rule that reads a missing field
// does not match.
type packet struct {
	headers [3][]byte
	fields  map[string][]byte
	props   map[string]string
}

// clone returns a copy that rules may change.
func (p packet) clone() packet {
	for i, header := range p.headers {
		p.headers[i] = slices.Clone(header)
	}
	p.fields = maps.Clone(p.fields)
	return p
}

func parsePacket(text string) packet {
	words := strings.Fields(text)
	require(len(words) >= 4 && words[2] == ">", "packet", text)
	proto, o := words[0], maps.Clone(defaults)
	for _, w := range words[4:] {
		name, value, _ := strings.Cut(w, "=")
		pick(o, "property", name)
		o[name] = value
	}
	p := packet{fields: map[string][]byte{}, props: o}
	set := func(name, typ, value string) {
		if value != "" {
			p.fields[name] = parse(typ, value)
		}
	}
	for _, link := range []string{"iif", "oif"} {
		set(link+"name", "ifname", o[link])
		set(link+"group", "devgroup", o[link+"group"])
		for prefix, kind := range map[string]string{"br": "bridge", "vrf": "vrf", "shim": "macvlan", "vhost": "macvtap", "wg": "wireguard"} {
			if strings.HasPrefix(o[link], prefix) {
				set("meta "+link+"kind", "ifname", kind)
			}
		}
	}
	set("iif", "iface_index", "1")
	set("meta iiftype", "iface_type", "ether")
	if o["iif"] == "lo" {
		set("meta iiftype", "iface_type", "loopback")
	}
	set("meta pkttype", "pkt_type", "host")
	if parse("ether_addr", o["dmac"])[0]&1 != 0 {
		set("meta pkttype", "pkt_type", "multicast")
	}
	set("meta mark", "mark", o["mark"])
	set("meta priority", "classid", o["priority"])
	set("meta skuid", "integer", o["uid"])
	set("ct state", "ct_state", o["ct"])
	if o["ct"] != "invalid" && o["ct"] != "untracked" {
		set("ct status", "ct_status", o["status"])
		set("ct direction", "ct_dir", o["dir"])
		set("ct mark", "mark", o["ctmark"])
		set("ct original proto-dst", "inet_service", o["ctport"])
	}
	set("fib daddr type", "fib_addrtype", strings.ReplaceAll(o["to"], "link", "local"))
	set("fib daddr . iif type", "fib_addrtype", strings.NewReplacer("link", "local", "local", "unicast").Replace(o["to"]))
	set("fib saddr . iif oif", "presence", o["rpf"])
	set("fib saddr . mark . iif oif", "presence", o["rpf"])
	set("rt ipsec", "presence", o["ipsec"])
	set("meta ipsec", "presence", o["ipsec"])
	set("socket transparent", "byte", o["socket"])

	from, to := endpoint(words[1]), endpoint(words[3])
	src, dst, frag := from.Addr().AsSlice(), to.Addr().AsSlice(), must(strconv.Atoi(o["frag"]))
	smac, l4 := parse("ether_addr", o["smac"]), map[string]byte{"icmp": 1, "tcp": 6, "udp": 17, "icmp6": 58}[proto]
	etherType := "4" // an LLC frame has a length in place of the EtherType
	switch {
	case proto == "arp":
		sha := smac
		if o["sha"] != "" {
			sha = parse("ether_addr", o["sha"])
		}
		etherType, p.headers[1] = "arp", slices.Concat([]byte{0, 1, 8, 0, 6, 4, 0, 1}, sha, src, make([]byte, 6), dst)
	case l4 == 0:
		require(proto == "llc", "protocol", proto)
	case from.Addr().Is4():
		tos := parse("byte", o["tos"])[0]
		etherType, p.headers[1] = "ip", slices.Concat([]byte{0x45, tos, 0, 0, 0, 0}, be16(frag/8), []byte{64, l4, 0, 0}, src, dst)
		set("meta nfproto", "nf_proto", "ipv4")
	default:
		etherType, p.headers[1] = "ip6", slices.Concat([]byte{0x60, 0, 0, 0, 0, 0, l4, 64}, src, dst)
		set("meta nfproto", "nf_proto", "ipv6")
		if frag != 0 {
			p.headers[1][6], p.fields["frag frag-off"] = 44, be16(frag)
		}
	}
	set("meta protocol", "ether_type", etherType)
	p.headers[0] = slices.Concat(parse("ether_addr", o["dmac"]), smac, p.fields["meta protocol"])
	if l4 != 0 {
		p.fields["meta l4proto"] = []byte{l4}
	}
	ports := slices.Concat(be16(int(from.Port())), be16(int(to.Port())))
	switch {
	case l4 == 0 || frag != 0:
	case proto == "tcp":
		p.headers[2] = slices.Concat(ports, make([]byte, 9), parse("tcp_flag", o["flags"]), make([]byte, 6))
	case proto == "udp":
		p.headers[2] = slices.Concat(ports, parse("inet_service", o["length"]), make([]byte, 4), parse("byte", o["dns"]))
	default: // the source port serves as the identifier of a ping
		p.headers[2] = slices.Concat(parse("byte", o["type"]), make([]byte, 3), ports, parse("ipv6_addr", o["target"]))
	}
	return p
}

// endpoint parses an address with or without a port.
func endpoint(s string) netip.AddrPort {
	if a, err := netip.ParseAddr(s); err == nil {
		return netip.AddrPortFrom(a, 0)
	}
	return netip.MustParseAddrPort(s)
}

func be16(n int) []byte { return []byte{byte(n >> 8), byte(n)} }
