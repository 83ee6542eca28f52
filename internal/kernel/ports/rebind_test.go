package ports

import (
	"errors"
	"net/netip"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// releasedPort is a port that weft has released, while a copy of its socket is open, as in a forked child.
type releasedPort struct {
	sockets   *Sockets
	request   datapath.PortRequest
	duplicate *os.File
}

func newReleasedPort(t *testing.T, proto datapath.Proto, at netip.AddrPort) releasedPort {
	t.Helper()
	netnstest.Enter(t)
	log, _ := test.NewNullLogger()
	s := NewSockets(Config{Log: log})
	t.Cleanup(s.Close)
	request := datapath.PortRequest{Proto: proto, Hosts: []netip.Addr{at.Addr()}, First: at.Port()}
	if _, err := s.Reserve(t.Context(), request); err != nil {
		t.Fatal(err)
	}
	sock := s.held[hostPort{proto, at}].sock.(interface{ File() (*os.File, error) })
	duplicate, err := sock.File()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = duplicate.Close() })
	if err := s.Release(t.Context(), datapath.Socket{Proto: proto, Host: at, To: netip.MustParseAddrPort("10.7.0.2:80")}); err != nil {
		t.Fatal(err)
	}
	return releasedPort{s, request, duplicate}
}

func TestReleasedPortIsBoundAgainWhileForkedChildHasItsSocket(t *testing.T) {
	for _, proto := range []datapath.Proto{datapath.TCP, datapath.UDP} {
		for _, at := range []string{"0.0.0.0:8080", "[::]:8080"} {
			t.Run(proto.String()+" "+at, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := newReleasedPort(t, proto, netip.MustParseAddrPort(at))
					time.AfterFunc(rebindTime/2, func() { _ = p.duplicate.Close() }) // the child executes its program
					if _, err := p.sockets.Reserve(t.Context(), p.request); err != nil {
						t.Error(err)
					}
				})
			})
		}
	}
}

func TestPortThatStaysInUseIsAwaitedOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newReleasedPort(t, datapath.TCP, netip.MustParseAddrPort("0.0.0.0:8080"))
		for _, want := range []time.Duration{rebindTime, 0} {
			begun := time.Now()
			_, err := p.sockets.Reserve(t.Context(), p.request)
			if took := time.Since(begun); !errors.Is(err, datapath.ErrPortInUse) || took != want {
				t.Errorf("got %v after %v, want a port in use after %v", err, took, want)
			}
		}
	})
}
