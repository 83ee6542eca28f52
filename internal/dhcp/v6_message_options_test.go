package dhcp

import (
	"net"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"
)

// reply6 returns a reply to client 1, with the test's changes.
func reply6(change func(*dhcpv6.Message, *dhcpv6.OptIANA)) []byte {
	d := &v6{identity: identity(1)}
	ia := &dhcpv6.OptIANA{IaId: d.iaid(), T1: time.Minute, T2: 90 * time.Second}
	ia.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: net.ParseIP("fd77::5"), ValidLifetime: 2 * time.Minute})
	m := &dhcpv6.Message{MessageType: dhcpv6.MessageTypeReply}
	m.AddOption(raw(dhcpv6.OptionClientID, d.identity.DUID))
	m.AddOption(raw(dhcpv6.OptionServerID, []byte{0, 5, 9}))
	change(m, ia)
	m.AddOption(ia)
	return m.ToBytes()
}

func TestDHCPv6ReplyIsParsedOrRejected(t *testing.T) {
	five := Lease{
		Address: prefix("fd77::5/64"), ServerDUID: []byte{0, 5, 9},
		Renew: time.Minute, Rebind: 90 * time.Second, Valid: 2 * time.Minute,
	}
	six := five
	six.Address = prefix("fd77::6/64")
	left := five
	left.Renew, left.Rebind = 25*time.Second, 40*time.Second
	nobody := Lease{ServerDUID: five.ServerDUID}
	ended := nobody
	ended.Address, ended.Renew, ended.Rebind = five.Address, 0, 0
	for _, tc := range []struct {
		name   string
		change func(*dhcpv6.Message, *dhcpv6.OptIANA)
		want   serverReply
		wrong  bool
	}{
		{name: "granted", change: func(*dhcpv6.Message, *dhcpv6.OptIANA) {}, want: serverReply{verdict: granted, lease: five}},
		{name: "offered", want: serverReply{verdict: offered, lease: five},
			change: func(m *dhcpv6.Message, _ *dhcpv6.OptIANA) { m.MessageType = dhcpv6.MessageTypeAdvertise }},
		{name: "an old address beside the new one", want: serverReply{verdict: granted, lease: six},
			change: func(_ *dhcpv6.Message, ia *dhcpv6.OptIANA) {
				ia.Options.Addresses()[0].ValidLifetime = 0
				ia.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: net.ParseIP("fd77::6"), ValidLifetime: 2 * time.Minute})
			}},
		{name: "times left to the client", want: serverReply{verdict: granted, lease: left},
			change: func(_ *dhcpv6.Message, ia *dhcpv6.OptIANA) {
				ia.T1, ia.T2 = 0, 0
				ia.Options.Addresses()[0].PreferredLifetime = 50 * time.Second
			}},
		{name: "no longer valid", want: serverReply{verdict: refused, lease: ended, reason: "the address is no longer valid"},
			change: func(_ *dhcpv6.Message, ia *dhcpv6.OptIANA) { ia.Options.Addresses()[0].ValidLifetime = 0 }},
		{name: "no addresses", want: serverReply{verdict: refused, lease: nobody, reason: "NoAddrsAvail, sorry"},
			change: func(_ *dhcpv6.Message, ia *dhcpv6.OptIANA) {
				ia.Options.Add(&dhcpv6.OptStatusCode{StatusCode: iana.StatusNoAddrsAvail, StatusMessage: "sor\nry"})
			}},
		{name: "failed altogether", want: serverReply{verdict: refused, lease: nobody, reason: "UnspecFail"},
			change: func(m *dhcpv6.Message, _ *dhcpv6.OptIANA) {
				m.AddOption(&dhcpv6.OptStatusCode{StatusCode: iana.StatusUnspecFail})
			}},
		{name: "another station's", want: serverReply{verdict: granted, lease: nobody},
			change: func(_ *dhcpv6.Message, ia *dhcpv6.OptIANA) { ia.IaId[3]++ }},
		{name: "transaction ID", wrong: true, change: func(m *dhcpv6.Message, _ *dhcpv6.OptIANA) { m.TransactionID[2]++ }},
		{name: "another host's", wrong: true, change: func(m *dhcpv6.Message, _ *dhcpv6.OptIANA) {
			m.UpdateOption(raw(dhcpv6.OptionClientID, []byte{0, 5, 1}))
		}},
		{name: "without a client", wrong: true, change: func(m *dhcpv6.Message, _ *dhcpv6.OptIANA) { m.Options.Del(dhcpv6.OptionClientID) }},
		{name: "without a server", wrong: true, change: func(m *dhcpv6.Message, _ *dhcpv6.OptIANA) { m.Options.Del(dhcpv6.OptionServerID) }},
		{name: "a question", wrong: true, change: func(m *dhcpv6.Message, _ *dhcpv6.OptIANA) { m.MessageType = dhcpv6.MessageTypeRequest }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			d := &v6{identity: identity(1)}
			got, err := d.read(reply6(tc.change), 64)
			if (err != nil) != tc.wrong {
				t.Fatalf("error %v; want one: %t", err, tc.wrong)
			}
			if diff := cmp.Diff(tc.want, got, byValue, cmp.AllowUnexported(serverReply{})); diff != "" && !tc.wrong {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

// Each request names the client. It also names the server if it is addressed to only one.
func TestDHCPv6RequestsCarryRequiredOptions(t *testing.T) {
	s := identity(1)
	s.Name = "web_1"
	d := &v6{identity: s, xid: [3]byte{1, 2, 3}}
	l := Lease{Address: prefix("fd77::5/64"), ServerDUID: []byte{0, 5, 9}}
	for k, want := range map[kind]struct {
		name           string
		server, naming bool
	}{
		discover: {"SOLICIT", false, true},
		request:  {"REQUEST", true, true},
		renew:    {"RENEW", true, true},
		rebind:   {"REBIND", false, true},
		release:  {"RELEASE", true, false},
		decline:  {"DECLINE", true, false},
	} {
		m, err := dhcpv6.MessageFromBytes(d.compose(k, l, 3*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		ia := m.Options.OneIANA()
		if m.MessageType.String() != want.name || m.TransactionID != d.xid || (m.Options.ServerID() != nil) != want.server ||
			(m.Options.FQDN() != nil) != want.naming || string(m.Options.ClientID().ToBytes()) != string(s.DUID) ||
			m.Options.RequestedOptions().Contains(dhcpv6.OptionSolMaxRT) != want.naming || m.Options.ElapsedTime() != 3*time.Second ||
			ia.IaId != d.iaid() || !ia.Options.OneAddress().IPv6Addr.Equal(net.ParseIP("fd77::5")) {
			t.Errorf("%s: %s", want.name, m.Summary())
		}
	}
}

func TestContainerNamesBecomeValidDNSLabels(t *testing.T) {
	for name, want := range map[string]string{
		"":           "",
		"web":        "web",
		"Web_1":      "web-1",
		"web.1.abcd": "web-1-abcd",
		"--_.":       "",
		"-a-":        "a",
		"naïve":      "na-ve",
		"x1234567890123456789012345678901234567890123456789012345678901-34": "x1234567890123456789012345678901234567890123456789012345678901",
	} {
		if got := (&Identity{Name: name}).label(); got != want {
			t.Errorf("%q is %q, want %q", name, got, want)
		}
	}
}

func TestDHCPv6ReplyWithSeveralAddressesYieldsTheOneInThePool(t *testing.T) {
	reply := reply6(func(_ *dhcpv6.Message, ia *dhcpv6.OptIANA) {
		ia.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: net.ParseIP("2001:db8:1::5")})
		ia.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: net.ParseIP("2001:db8:2::5"), ValidLifetime: time.Hour})
		ia.Options.Add(&dhcpv6.OptIAAddress{IPv6Addr: net.ParseIP("2001:db8:2::6"), ValidLifetime: time.Hour})
	})
	for _, tc := range []struct {
		name, address string
		requested     bool
		verdict       verdict
	}{
		{"unique local", "fd77::5/64", false, granted},
		{"global", "2001:db8:2::5/64", false, granted},
		{"the requested one of two", "2001:db8:2::6/64", true, granted},
		{"its prefix has ended", "2001:db8:1::5/64", true, refused},
	} {
		want := prefix(tc.address)
		d := &v6{identity: identity(1), within: want.Masked()}
		if tc.requested {
			d.compose(renew, Lease{Address: want}, 0)
		}
		got, err := d.read(reply, 64)
		if err != nil || got.lease.Address != want || got.verdict != tc.verdict {
			t.Errorf("%s: %+v, %v", tc.name, got, err)
		}
	}
}
