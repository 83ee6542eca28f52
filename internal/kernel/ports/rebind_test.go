package ports

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func newSocketsInNamespace(t *testing.T) *Sockets {
	t.Helper()
	netnstest.Enter(t)
	log, _ := test.NewNullLogger()
	s := NewSockets(Config{Log: log})
	t.Cleanup(s.Close)
	return s
}

// forkedPort is a port that weft has reserved, with a copy of its socket, as a forked child has.
type forkedPort struct {
	sockets   *Sockets
	request   datapath.PortRequest
	socket    datapath.Socket
	duplicate *os.File
}

func newForkedPort(t *testing.T, proto datapath.Proto, address string) forkedPort {
	t.Helper()
	at := netip.MustParseAddrPort(address)
	p := forkedPort{
		sockets: newSocketsInNamespace(t),
		request: datapath.PortRequest{Proto: proto, Hosts: []netip.Addr{at.Addr()}, First: at.Port()},
		socket:  datapath.Socket{Proto: proto, Host: at, To: netip.MustParseAddrPort("10.7.0.2:80")},
	}
	_, err := p.sockets.Reserve(t.Context(), p.request)
	if err != nil {
		t.Fatal(err)
	}
	sock := p.sockets.held[hostPort{proto, at}].sock.(interface{ File() (*os.File, error) })
	if p.duplicate, err = sock.File(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.duplicate.Close() })
	return p
}

func (p forkedPort) release(t *testing.T) {
	t.Helper()
	if err := p.sockets.Release(t.Context(), p.socket); err != nil {
		t.Fatal(err)
	}
}

// lend serves the port, and then closes its socket for another program.
func (p forkedPort) lend(t *testing.T) {
	t.Helper()
	list := []datapath.Socket{p.socket}
	if err := p.sockets.Ensure(t.Context(), list, new(datapath.Done)); err != nil {
		t.Fatal(err)
	}
	if err := p.sockets.Lend(t.Context(), list); err != nil {
		t.Fatal(err)
	}
}

// wantReservedAgain reserves the port, while the child needs some time to execute its program.
func (p forkedPort) wantReservedAgain(t *testing.T) {
	t.Helper()
	time.AfterFunc(rebindTime/2, func() { _ = p.duplicate.Close() })
	if _, err := p.sockets.Reserve(t.Context(), p.request); err != nil {
		t.Error(err)
	}
}

func wantRefusalAfter(t *testing.T, s *Sockets, r datapath.PortRequest, want time.Duration) {
	t.Helper()
	begun := time.Now()
	_, err := s.Reserve(t.Context(), r)
	if took := time.Since(begun); !errors.Is(err, datapath.ErrPortInUse) || took != want {
		t.Errorf("got %v after %v, want a port in use after %v", err, took, want)
	}
}

func TestReleasedPortIsBoundAgainWhileForkedChildHasItsSocket(t *testing.T) {
	for _, proto := range []datapath.Proto{datapath.TCP, datapath.UDP} {
		for _, at := range []string{"0.0.0.0:8080", "[::]:8080"} {
			t.Run(proto.String()+" "+at, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := newForkedPort(t, proto, at)
					p.release(t)
					p.wantReservedAgain(t)
				})
			})
		}
	}
}

func TestLentPortMovesWhileForkedChildHasItsSocket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForkedPort(t, datapath.TCP, "0.0.0.0:8080")
		p.lend(t)
		p.release(t)
		p.wantReservedAgain(t)
	})
}

func TestPortThatStaysInUseIsAwaitedOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newForkedPort(t, datapath.TCP, "0.0.0.0:8080")
		p.release(t)
		wantRefusalAfter(t, p.sockets, p.request, rebindTime)
		wantRefusalAfter(t, p.sockets, p.request, 0)
	})
}

// Each attempt binds the IPv4 port, and closes it again.
func TestPortThatAnotherProgramHasInIPv6IsRefusedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSocketsInNamespace(t)
		other, err := net.Listen("tcp6", "[::]:8080")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = other.Close() })
		both := []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}
		request := datapath.PortRequest{Proto: datapath.TCP, Hosts: both, First: 8080}
		wantRefusalAfter(t, s, request, 0)
		wantRefusalAfter(t, s, request, 0)
	})
}
