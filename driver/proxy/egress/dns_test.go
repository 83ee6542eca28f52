package egress

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/allowlist"
)

// testNetwork returns a network with the given allowlist, on a host with the address 10.1.0.1/16.
func testNetwork(t *testing.T, allow string) *network {
	t.Helper()
	list, err := allowlist.Parse(allow)
	if err != nil {
		t.Fatal(err)
	}
	host := netip.MustParsePrefix("10.1.0.1/16")
	local := func(_ context.Context, a netip.Addr) (near, own bool, err error) {
		return host.Contains(a), host.Addr() == a, nil
	}
	config := Config{Local: local, Groups: groupsByAddress{}.of, Containers: containerNames{}, Log: logrus.New()}
	return newNetwork(config, record.Network{Options: record.Options{EgressAllow: list}}, "")
}

// The owner of an allowed name cannot point the name at an internal address. Even a listed subnet does not allow this
// host's addresses.
func TestAllowedNameCannotPointToInternalAddress(t *testing.T) {
	for allow, want := range map[string]string{
		"a.example":                      "8.8.8.8 64:ff9b::808:808",
		"a.example,10.0.0.0/8":           "8.8.8.8 10.1.0.2 10.2.0.1 64:ff9b::808:808 64:ff9b::a02:1",
		"a.example,10.1.0.1":             "8.8.8.8 10.1.0.1 64:ff9b::808:808 64:ff9b::a01:1",
		"a.example,10.1.0.1:80":          "8.8.8.8 64:ff9b::808:808",
		"a.example,0.0.0.0/0,::/0":       "8.8.8.8 10.1.0.2 10.2.0.1 169.254.169.254 64:ff9b::808:808 64:ff9b::a02:1",
		"a.example,169.254.169.254,::/0": "8.8.8.8 169.254.169.254 64:ff9b::808:808 64:ff9b::a02:1",
		"a.example,64:ff9b::/96":         "8.8.8.8 64:ff9b::808:808 64:ff9b::a02:1",
		"a.example,64:ff9b::a01:1":       "8.8.8.8 64:ff9b::808:808 64:ff9b::a01:1",
	} {
		var got []string
		for _, a := range []string{
			"8.8.8.8", "10.1.0.1", "10.1.0.2", "10.2.0.1", "127.0.0.1", "127.0.0.9", "0.0.0.0", "::", "::1",
			"::ffff:127.0.0.1", "::ffff:8.8.8.8", "169.254.169.254", "64:ff9b::808:808", "64:ff9b::a01:1", "64:ff9b::a02:1",
		} {
			if testNetwork(t, allow).reachable(t.Context(), netip.MustParseAddr(a)) {
				got = append(got, a)
			}
		}
		if got := strings.Join(got, " "); got != want {
			t.Errorf("%s: %s, want %s", allow, got, want)
		}
	}
}

func TestIdleClientDoesNotDelayShutdown(t *testing.T) {
	n := testNetwork(t, "a.example")
	n.rec.Subnets = []record.Subnet{{Pool: netip.MustParsePrefix("127.0.0.0/8")}}
	left := 0
	n.Enter = func(netip.Addr, *int, func()) (func(), bool) { return func() { left++ }, true }
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	idle, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = idle.Close() }()
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	ctx, end := context.WithCancel(t.Context())
	in, ok := n.admit(ctx, c.(*net.TCPConn))
	if !ok {
		t.Fatal("not let in")
	}
	end()
	if _, _, err := readClientHello(t.Context(), in); !errors.Is(err, net.ErrClosed) {
		t.Errorf("%v", err)
	}
	_, _ = in.Close(), in.Close()
	if left != 1 {
		t.Errorf("it counts %d times", left)
	}
}

// A client's text cannot add a line to the list of refusals.
func TestRefusalTextIsSanitized(t *testing.T) {
	n := testNetwork(t, "a.example")
	n.log = logrus.New()
	n.refuse(netip.Addr{}, "a\n\x1b[2Jb\xff\tc", "TLS server name not allowed")
	if got := n.refused.list[0].To; got != "a??[2Jb??c" {
		t.Errorf("%q", got)
	}
}

// A NAT64 address may be listed in its IPv6 form, or by its embedded IPv4 address.
func TestNAT64AddressMatchesAllowlistInBothForms(t *testing.T) {
	for allow, want := range map[string]bool{"[64:ff9b::808:808]:853": true, "8.8.8.8:853": true, "8.8.8.8:53": false, "8.8.4.4:853": false} {
		if got := listed(testNetwork(t, allow).allowed, netip.MustParseAddr("64:ff9b::808:808"), 853); got != want {
			t.Errorf("%s: %t, want %t", allow, got, want)
		}
	}
}
