package dhcp

import (
	"cmp"
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"
)

// v6 is DHCPv6 (RFC 8415) for one client and one transaction: one IA_NA of the host.
type v6 struct {
	identity Identity
	xid      [3]byte
	// within is the pool's subnet, and wanted the address in the last request. They choose among a reply's addresses.
	within netip.Prefix
	wanted netip.Addr
}

// kinds6 has the message for each kind of request.
var kinds6 = map[kind]dhcpv6.MessageType{
	discover: dhcpv6.MessageTypeSolicit,
	request:  dhcpv6.MessageTypeRequest,
	renew:    dhcpv6.MessageTypeRenew,
	rebind:   dhcpv6.MessageTypeRebind,
	release:  dhcpv6.MessageTypeRelease,
	decline:  dhcpv6.MessageTypeDecline,
}

func (d *v6) compose(k kind, about Lease, waited time.Duration) []byte {
	d.wanted = about.Address.Addr()
	m := dhcpv6.Message{MessageType: kinds6[k], TransactionID: d.xid}
	m.AddOption(raw(dhcpv6.OptionClientID, d.identity.DUID))
	m.AddOption(dhcpv6.OptElapsedTime(min(waited, 0xffff*10*time.Millisecond)))
	if k != discover && k != rebind {
		m.AddOption(raw(dhcpv6.OptionServerID, about.ServerDUID))
	}
	ia := &dhcpv6.OptIANA{IaId: d.iaid()}
	if about.Address.IsValid() { // the server chooses the lifetimes
		ia.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: about.Address.Addr().AsSlice()})
	}
	m.AddOption(ia)
	if k == release || k == decline {
		return m.ToBytes()
	}
	// RFC 8415, 21.24, requires a request for SOL_MAX_RT. That option caps retransmission timeouts, but this client's
	// are shorter anyway.
	m.AddOption(dhcpv6.OptRequestedOption(dhcpv6.OptionDNSRecursiveNameServer, dhcpv6.OptionDomainSearchList, dhcpv6.OptionSolMaxRT))
	if name := d.identity.label(); name != "" {
		m.AddOption(raw(dhcpv6.OptionFQDN, fqdn6(name, d.identity.Register)))
	}
	return m.ToBytes()
}

// fqdn6 tells the server the name, and whether to register it in the DNS (flag S) or to leave the DNS alone (flag N). A
// name without a domain has no final zero (RFC 4704, 4).
func fqdn6(label string, register bool) []byte {
	flags := byte(4)
	if register {
		flags = 1
	}
	return append([]byte{flags, byte(len(label))}, label...)
}

func (d *v6) iaid() (id [4]byte) {
	binary.BigEndian.PutUint32(id[:], d.identity.IAID)
	return id
}

// raw returns an option with these bytes: the library would parse a DUID, and encode it again in
// its own way.
func raw(code dhcpv6.OptionCode, b []byte) dhcpv6.Option {
	return &dhcpv6.OptionGeneric{OptionCode: code, OptionData: b}
}

func (d *v6) read(b []byte, bits int) (serverReply, error) {
	m, err := dhcpv6.MessageFromBytes(b)
	if err != nil {
		return serverReply{}, err
	}
	client, server := m.GetOneOption(dhcpv6.OptionClientID), m.GetOneOption(dhcpv6.OptionServerID)
	if m.TransactionID != d.xid || client == nil || !slices.Equal(client.ToBytes(), d.identity.DUID) {
		return serverReply{}, errNotOurs
	}
	if server == nil || len(server.ToBytes()) == 0 {
		return serverReply{}, errors.New("it has no server identifier (option 2)")
	}
	a := serverReply{lease: Lease{ServerDUID: server.ToBytes()}}
	switch m.MessageType {
	case dhcpv6.MessageTypeAdvertise:
		a.verdict = offered
		if p := m.GetOneOption(dhcpv6.OptionPreference); p != nil && len(p.ToBytes()) == 1 {
			a.preference = p.ToBytes()[0]
		}
	case dhcpv6.MessageTypeReply:
		a.verdict = granted
	default:
		return serverReply{}, errNotOurs
	}
	if a.refuse(m.Options.Status()) {
		return a, nil
	}
	for _, ia := range m.Options.IANA() {
		if ia.IaId != d.iaid() {
			continue
		}
		if a.refuse(ia.Options.Status()) {
			return a, nil
		}
		d.readAddresses(&a.lease, ia, bits)
	}
	if a.lease.Address.IsValid() && a.lease.Valid == 0 {
		a.verdict, a.reason = refused, "the address is no longer valid"
	}
	a.lease.DNS = truncate(addrs(m.Options.DNS()), maxNames)
	if list := m.Options.DomainSearchList(); list != nil {
		a.lease.Search = names(list.Labels)
		if len(a.lease.Search) > 0 {
			a.lease.Domain = a.lease.Search[0]
		}
	}
	return a, nil
}

// refuse turns a reply into a refusal if its status code is an error, and reports whether it did.
func (a *serverReply) refuse(s *dhcpv6.OptStatusCode) bool {
	if s == nil || s.StatusCode == iana.StatusSuccess {
		return false
	}
	a.verdict, a.reason = refused, s.StatusCode.String()
	if text := printable(s.StatusMessage); text != "" {
		a.reason += ", " + text
	}
	return true
}

// rank orders the addresses of a reply; the highest is taken. A server may send one for each prefix of the LAN, and
// after a change also the former address, with a lifetime of 0.
func (d *v6) rank(a netip.Addr, lifetime time.Duration) int {
	const (
		ended = iota
		otherSubnet
		newPrefix
		wantedEnded
		inPool
		wanted
	)
	switch {
	case a == d.wanted && lifetime > 0:
		return wanted
	case a == d.wanted:
		return wantedEnded
	case lifetime == 0:
		return ended
	case d.within.Contains(a):
		return inPool
	case a.IsPrivate() == d.within.Addr().IsPrivate(): // an error should name the successor of the pool's prefix
		return newPrefix
	}
	return otherSubnet
}

// readAddresses sets a lease from the best address of an IA.
//
// The preferred lifetime has no other effect, because the engine configures the address and takes no lifetimes from a
// plugin.
func (d *v6) readAddresses(l *Lease, ia *dhcpv6.OptIANA, bits int) {
	for _, x := range ia.Options.Addresses() {
		a, ok := netip.AddrFromSlice(x.IPv6Addr)
		if !ok || a.Is4In6() || x.Options.Status() != nil && x.Options.Status().StatusCode != iana.StatusSuccess {
			continue
		}
		if l.Address.IsValid() && d.rank(a, x.ValidLifetime) <= d.rank(l.Address.Addr(), l.Valid) {
			continue
		}
		l.Address = netip.PrefixFrom(a, bits)
		l.Renew, l.Rebind, l.Valid = ia.T1, ia.T2, x.ValidLifetime
		// If the server sent no T1 or T2, derive them from the preferred lifetime (RFC 8415, 14.2).
		if p := x.PreferredLifetime; p > 0 && p < l.Valid {
			l.Renew, l.Rebind = cmp.Or(l.Renew, p/2), cmp.Or(l.Rebind, p/5*4)
		}
		l.times()
	}
}
