package discovery

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/miekg/dns"

	"github.com/weftnet/weft/internal/datapath"
)

// A container cannot choose names on the LAN. Its instance "Web" appears as "Web (HOST:PORT)", with the published port,
// on the host weft-A-B-C-D.local, which is named after the host's address. The container's own address records are
// never relayed.

// maxTTL limits how long the LAN caches a container's records, in seconds, because a killed container sends no goodbye.
const maxTTL = 120

// services has what the relay has learned from the containers' SRV records.
type services struct {
	ports table[offer, uint16]    // the container's port for each instance
	types table[offer, string]    // one example instance for each service type
	long  table[string, string]   // the container's name for an instance whose name on the LAN was shortened
	asked table[offer, time.Time] // when the relay itself last asked for an instance or service type
}

// offer identifies a service instance or service type of one container. name is in lower case.
type offer struct {
	container netip.Addr
	name      string
}

// crosses reports whether questions and records with a name may be relayed at all.
func (v *view) crosses(n name) bool {
	return n.kind == hostName || n.kind == typeList || n.kind != otherName && v.listed(n.service)
}

// questionsOut returns the questions of a container that are relayed to the LAN.
func (v *view) questionsOut(m *dns.Msg) (out []dns.Question) {
	for _, q := range m.Question {
		if v.crosses(parseName(q.Name)) && q.Qtype != dns.TypeAAAA && !v.reveals(q.Name) {
			out = append(out, q)
		}
	}
	return out
}

// questionsIn returns the questions from the LAN that are relayed to containers, translated to the containers' own
// names.
func (v *view) questionsIn(m *dns.Msg, known *services) (in []dns.Question) {
	for _, q := range m.Question {
		n := parseName(q.Name)
		if !v.crosses(n) || n.kind == hostName {
			continue
		}
		if n.kind == instanceName {
			end := strings.LastIndex(n.first, " (")
			if end < 1 || !strings.HasPrefix(strings.ToLower(n.first[end+2:]), strings.ToLower(v.hostName)+":") {
				continue
			}
			if long, ok := known.long.get(strings.ToLower(q.Name)); ok {
				q.Name = long
			} else {
				q.Name = instance(n.first[:end], n.service)
				if len(n.first) > maxLabel-utf8.UTFMax { // the name may be a shortened one, which only browsing finds again
					in = append(in, typeQuestion(n.service))
				}
			}
		}
		in = append(in, q)
	}
	return in
}

// hostRecord returns the A record of the host name that the containers' translated SRV records point to.
func hostRecord(a netip.Addr) *dns.A {
	name := "weft-" + strings.ReplaceAll(a.String(), ".", "-") + ".local."
	return &dns.A{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeA, Class: dns.ClassINET | topBit, Ttl: maxTTL}, A: a.AsSlice()}
}

// hostNSEC returns the record which says that the name of hostRecord has only an A record. Without it, clients wait for
// an AAAA record until they time out: RFC 6762, sections 6.1 and 6.2.
func hostNSEC(a netip.Addr) *dns.NSEC {
	hdr := hostRecord(a).Hdr
	hdr.Rrtype = dns.TypeNSEC
	return &dns.NSEC{Hdr: hdr, NextDomain: hdr.Name, TypeBitMap: []uint16{dns.TypeA}}
}

// ownResponse answers the LAN's questions for the names of hostRecord.
func (v *view) ownResponse(query *dns.Msg) *dns.Msg {
	m := &dns.Msg{}
	for _, p := range v.lan {
		address := hostRecord(p.Addr())
		var positive, negative bool
		for _, q := range query.Question {
			switch {
			case !strings.EqualFold(q.Name, address.Hdr.Name):
			case q.Qtype == dns.TypeA || q.Qtype == dns.TypeANY:
				positive = true
			default:
				negative = true
			}
		}
		if positive {
			m.Answer = append(m.Answer, address)
		}
		if negative {
			m.Answer = append(m.Answer, hostNSEC(p.Addr()))
		} else if positive {
			m.Extra = append(m.Extra, hostNSEC(p.Addr()))
		}
	}
	return m
}

// responseIn returns the records from the LAN that are relayed to containers.
func (v *view) responseIn(m *dns.Msg) *dns.Msg {
	stays := func(rr dns.RR) bool {
		n := parseName(rr.Header().Name)
		if p, ok := rr.(*dns.PTR); ok && n.kind == typeList {
			n = parseName(p.Ptr)
		}
		return !v.crosses(n) || (n.kind == hostName) != (rr.Header().Rrtype == dns.TypeA)
	}
	return &dns.Msg{Answer: slices.DeleteFunc(m.Answer, stays), Extra: slices.DeleteFunc(m.Extra, stays)}
}

// responseOut returns a container's records as they are relayed to the LAN, and adds its services to known.
func (v *view) responseOut(m *dns.Msg, from netip.Addr, known *services) *dns.Msg {
	o := outward{view: v, from: from, known: known}
	o.learnAll(m)
	out := &dns.Msg{Answer: o.records(m.Answer), Extra: o.records(m.Extra)}
	for _, a := range o.hosts {
		out.Extra = append(out.Extra, hostRecord(a), hostNSEC(a))
	}
	return out
}

// outward translates one response of a container.
type outward struct {
	*view
	from  netip.Addr
	known *services
	hosts []netip.Addr // the host addresses that the translated SRV records point to
}

// learnAll caches the services of a response's SRV records.
func (o *outward) learnAll(m *dns.Msg) {
	for _, rr := range slices.Concat(m.Answer, m.Extra) {
		if srv, ok := rr.(*dns.SRV); ok {
			o.learn(srv)
		}
	}
}

func (o *outward) learn(srv *dns.SRV) {
	if n := parseName(srv.Hdr.Name); n.kind == instanceName && o.listed(n.service) && !o.reveals(n.first) {
		o.known.ports.put(o.from, offer{o.from, strings.ToLower(srv.Hdr.Name)}, srv.Port)
		if _, _, ok := o.rename(srv.Hdr.Name); ok {
			o.known.types.put(o.from, offer{o.from, n.service}, srv.Hdr.Name)
		}
	}
}

// rename returns the name, address and port of an instance on the LAN. It reports false unless the instance's port is
// published on the LAN.
func (o *outward) rename(inside string) (outside string, at netip.AddrPort, ok bool) {
	port, ok := o.known.ports.get(offer{o.from, strings.ToLower(inside)})
	if !ok {
		return "", at, false
	}
	n, proto := parseName(inside), datapath.TCP
	if strings.HasSuffix(n.service, "._udp") {
		proto = datapath.UDP
	}
	if at, ok = o.outside(proto, netip.AddrPortFrom(o.from, port)); !ok {
		return "", at, false
	}
	suffix := fmt.Sprintf(" (%s:%d)", o.hostName, at.Port())
	label := clip(n.first, maxLabel-len(suffix))
	outside = instance(label+suffix, n.service)
	if label != n.first {
		o.known.long.put(o.from, strings.ToLower(outside), inside)
	}
	return outside, at, true
}

// publishesType reports whether the container is known to have an instance of a service type at a published port.
func (o *outward) publishesType(service string) bool {
	example, _ := o.known.types.get(offer{o.from, service})
	_, _, ok := o.rename(example)
	return ok
}

func (o *outward) records(list []dns.RR) (out []dns.RR) {
	for _, rr := range list {
		ok := false
		switch rr := rr.(type) {
		case *dns.PTR:
			ok = o.pointer(rr)
		case *dns.SRV:
			ok = o.service(rr)
		case *dns.TXT:
			ok = o.text(rr)
		}
		if ok {
			rr.Header().Ttl = min(rr.Header().Ttl, maxTTL)
			out = append(out, rr)
		}
	}
	return out
}

// pointer translates a PTR record in place, and reports whether it is relayed. service and text do the same for SRV and
// TXT.
func (o *outward) pointer(rr *dns.PTR) (ok bool) {
	rr.Hdr.Class = dns.ClassINET // clear cache-flush: the name is shared, so a flush would remove the LAN's own instances
	owner, target := parseName(rr.Hdr.Name), parseName(rr.Ptr)
	switch {
	case owner.kind == typeList && target.kind == typeName && rr.Hdr.Ttl > 0: // relay no goodbye, because other devices may still offer the type
		ok = o.publishesType(target.service)
		rr.Ptr = target.service + ".local."
	case owner.kind == typeName && owner.service == target.service && !o.reveals(owner.first):
		rr.Ptr, _, ok = o.rename(rr.Ptr)
	}
	return ok
}

func (o *outward) service(rr *dns.SRV) bool {
	name, at, ok := o.rename(rr.Hdr.Name)
	if ok {
		rr.Hdr.Name, rr.Target, rr.Port = name, hostRecord(at.Addr()).Hdr.Name, at.Port()
		if !slices.Contains(o.hosts, at.Addr()) {
			o.hosts = append(o.hosts, at.Addr())
		}
	}
	return ok
}

func (o *outward) text(rr *dns.TXT) (ok bool) {
	const maxString = 255
	var remaining []string
	for _, s := range rr.Txt {
		if t, ok := o.translate(s, o.from); ok && len(t) <= max(len(s), maxString) {
			remaining = append(remaining, t)
		}
	}
	rr.Txt = remaining
	if remaining == nil {
		rr.Txt = []string{""}
	}
	rr.Hdr.Name, _, ok = o.rename(rr.Hdr.Name)
	return ok
}
