package driver

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func newPolicedUDP(t *testing.T) policed {
	t.Helper()
	return newPoliced(t, map[string]any{"policy": "closed", "allow": "client, flooder -> server udp 1-65535"},
		map[string]string{"client": "client", "flooder": "flooder", "server": "server"})
}

// listenUDP opens a socket with a new port.
func (s testPeer) listenUDP(t *testing.T) (socket *net.UDPConn) {
	t.Helper()
	var err error
	s.ns.Do(func() { socket, err = net.ListenUDP("udp4", nil) })
	if err != nil {
		t.Fatal(err)
	}
	return socket
}

// wantReplies sends requests one after the other, each from a new port, as a DNS client does.
func (p policed) wantReplies(t *testing.T, client string, requests int) {
	t.Helper()
	server := netip.MustParseAddrPort(p.all["server"].v4 + ":53")
	for i := range requests {
		socket := p.all[client].listenUDP(t)
		_ = socket.SetDeadline(time.Now().Add(waittest.Timeout)) // The socket is open.
		_, err := socket.WriteToUDPAddrPort([]byte("x"), server)
		if err == nil {
			_, err = socket.Read(make([]byte, 1))
		}
		_ = socket.Close() // Nothing is buffered.
		if err != nil {
			t.Fatalf("request %d of %s: %v", i+1, client, err)
		}
	}
}

func TestBusyUDPClientGetsAllReplies(t *testing.T) {
	t.Parallel()
	newPolicedUDP(t).wantReplies(t, "client", 15000)
}

func TestContainerBeyondFlowLimitIsNamedAndHarmsNoOther(t *testing.T) {
	t.Parallel()
	p := newPolicedUDP(t)
	server := netip.MustParseAddr(p.all["server"].v4)
	var limited []status.Endpoint
	waittest.Until(t, "the status shows a limit", func() bool {
		socket := p.all["flooder"].listenUDP(t)
		defer func() { _ = socket.Close() }() // Nothing is buffered.
		for port := range uint16(60000) {
			_, _ = socket.WriteToUDPAddrPort([]byte("x"), netip.AddrPortFrom(server, 1000+port)) // The status tells the result.
		}
		s, err := p.d.Status(t.Context())
		p.ok("Status", err)
		limited = slices.DeleteFunc(s.Endpoints, func(e status.Endpoint) bool { return e.UnrecordedFlows == 0 })
		return len(limited) > 0
	})
	if len(limited) != 1 || !slices.Equal(limited[0].Groups, []string{"flooder"}) || len(limited[0].Refused) > 0 {
		t.Errorf("the status names %+v", limited)
	}
	p.wantReplies(t, "client", 100)
}
