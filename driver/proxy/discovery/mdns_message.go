package discovery

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// These message IDs mark relayed messages. Receivers of multicast ignore the ID (RFC 6762, section 18.1). Queries and
// responses need different IDs, because some responders copy the query's ID.
const (
	relayedQuery    = 0x7771
	relayedResponse = 0x7772
)

const (
	topBit    = 1 << 15 // the top bit of a class field, which means unicast-response in a question and cache-flush in a record
	legacyTTL = 10      // the maximum TTL in seconds for legacy replies: RFC 6762, section 6.7
	maxLabel  = 63
)

// marked reports whether a relay sent a message. It checks the source port as well as the message ID, because plain
// resolvers choose their IDs at random.
func marked(m *dns.Msg, port uint16) bool {
	if m.Response {
		return m.Id == relayedResponse
	}
	return m.Id == relayedQuery && (port == mdnsGroup.Port() || port >= firstQueryPort && port < firstQueryPort+queryPorts)
}

// parseMDNS returns the questions of a query, or the A, PTR, SRV and TXT records of a response. It skips other records
// unread, because devices send NSEC records that a strict parser rejects. It reports false for a probe, which concerns
// only the link on which a name is claimed.
func parseMDNS(b []byte) (*dns.Msg, bool) {
	const header, opcodeAndRcode = 12, 0x780f
	if len(b) < header {
		return nil, false
	}
	word := func(at int) uint16 { return binary.BigEndian.Uint16(b[at:]) }
	m := &dns.Msg{Id: word(0), Response: word(2)&topBit != 0}
	questions, answers, authorities, extras := int(word(4)), int(word(6)), int(word(8)), int(word(10))
	if word(2)&opcodeAndRcode != 0 || !m.Response && authorities > 0 {
		return nil, false
	}
	at := header
	for range questions {
		name, next, err := dns.UnpackDomainName(b, at)
		at = next + 4
		if err != nil || at > len(b) {
			return nil, false
		}
		m.Question = append(m.Question, dns.Question{Name: name, Qtype: word(next), Qclass: word(next + 2)})
	}
	for i := 0; m.Response && i < answers+authorities+extras; i++ {
		_, next, err := dns.UnpackDomainName(b, at)
		if err != nil || next+10 > len(b) {
			return nil, false
		}
		kind, class, size := word(next), word(next+2)&^topBit, int(word(next+8))
		if class == dns.ClassINET && size > 0 && slices.Contains([]uint16{dns.TypeA, dns.TypePTR, dns.TypeSRV, dns.TypeTXT}, kind) {
			switch rr, _, err := dns.UnpackRR(b, at); {
			case err != nil:
				return nil, false
			case i < answers:
				m.Answer = append(m.Answer, rr)
			case i >= answers+authorities:
				m.Extra = append(m.Extra, rr)
			}
		} else if kind == dns.TypeTXT && class == dns.ClassINET && i < answers { // an empty TXT record stands for one empty string
			name, _, _ := dns.UnpackDomainName(b, at) // the name was already parsed without error
			hdr := dns.RR_Header{Name: name, Rrtype: kind, Class: word(next + 2), Ttl: binary.BigEndian.Uint32(b[next+4:])}
			m.Answer = append(m.Answer, &dns.TXT{Hdr: hdr, Txt: []string{""}})
		}
		at = next + 10 + size
	}
	return m, true
}

// packQuery returns a marked query, or nil if there are no questions. It requests multicast responses, because unicast
// ones would go to the host's own responder.
func packQuery(questions []dns.Question) []byte {
	if len(questions) == 0 {
		return nil
	}
	m := &dns.Msg{Id: relayedQuery}
	for _, q := range questions {
		m.Question = append(m.Question, dns.Question{Name: q.Name, Qtype: q.Qtype, Qclass: dns.ClassINET})
	}
	return pack(m)
}

// packResponse returns a marked response, or nil if there are no answer records. If legacy is not nil, it returns the
// unicast reply to that legacy query instead.
func packResponse(m, legacy *dns.Msg) []byte {
	if len(m.Answer) == 0 {
		return nil
	}
	m.MsgHdr = dns.MsgHdr{Id: relayedResponse, Response: true, Authoritative: true, Truncated: m.Truncated}
	if legacy != nil {
		m.Id, m.Question = legacy.Id, legacy.Question
		for _, rr := range slices.Concat(m.Answer, m.Extra) {
			h := rr.Header()
			h.Class, h.Ttl = dns.ClassINET, min(h.Ttl, legacyTTL)
		}
	}
	return pack(m)
}

func pack(m *dns.Msg) []byte {
	m.Compress = true
	b, err := m.Pack()
	if err != nil || len(b) > maxMessage {
		return nil
	}
	return b
}

// nameKind is what a name below .local stands for.
type nameKind int

const (
	otherName    nameKind = iota
	hostName              // a host name, such as printer.local
	typeList              // the list of service types, _services._dns-sd._udp.local
	typeName              // a service type, such as _ipp._tcp.local or _color._sub._ipp._tcp.local
	instanceName          // a service instance, such as Office._ipp._tcp.local
)

// name is a parsed mDNS name.
type name struct {
	kind  nameKind
	first string // the first label, without escapes
	// service is the type of a typeName or instanceName in lower case, as in _ipp._tcp.
	service string
}

func parseName(s string) name {
	var wire [256]byte
	if _, err := dns.PackDomainName(s, wire[:], 0, nil, false); err != nil {
		return name{}
	}
	l := dns.SplitDomainName(strings.ToLower(s))
	if len(l) < 2 || l[len(l)-1] != "local" {
		return name{}
	}
	l = l[:len(l)-1]
	n := name{first: string(wire[1 : 1+wire[0]])}
	if last := l[len(l)-1]; last != "_tcp" && last != "_udp" {
		n.kind = hostName
		return n
	}
	if len(l) < 2 {
		return name{}
	}
	n.service = strings.Join(l[len(l)-2:], ".")
	switch {
	case len(l) == 3 && n.service == "_dns-sd._udp" && l[0] == "_services":
		n.kind = typeList
	case len(l) == 2, len(l) == 4 && l[1] == "_sub":
		n.kind = typeName
	case len(l) == 3:
		n.kind = instanceName
	}
	return n
}

// instance returns the full name of a service's instance. label has 1 to 63 bytes.
func instance(label, service string) string {
	s, _, _ := dns.UnpackDomainName(slices.Concat([]byte{byte(len(label))}, []byte(label), []byte{0}), 0) // unpacking escapes special characters
	return s + service + ".local."
}
