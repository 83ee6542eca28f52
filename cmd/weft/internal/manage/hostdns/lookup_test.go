package hostdns

import (
	"errors"
	"fmt"
	"net"
	"testing"

	"github.com/weftnet/weft/internal/resolver"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestProbeNamesDifferFromContainerNames(t *testing.T) {
	for name, want := range map[string]bool{resolver.NewProbeName("backend"): true, "weft-probe-1.backend": false, "web.weft-probe-0123abcd.test": false} {
		if resolver.IsProbeName(name) != want {
			t.Errorf("%s: want %t", name, want)
		}
	}
}

func TestNXDOMAINForProbeNameMeansOlderPlugin(t *testing.T) {
	server, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Close() }()
	go func() {
		const responseBit, nxdomain = 0x80, 3
		for message := make([]byte, 512); ; {
			n, from, err := server.ReadFrom(message)
			if err != nil {
				return
			}
			message[2] |= responseBit
			message[3] = nxdomain
			_, _ = server.WriteTo(message[:n], from) // the client asks again
		}
	}()
	waittest.For(t, "the plugin counts as older", func() error {
		err := queryServer(t.Context(), server.LocalAddr().(*net.UDPAddr).AddrPort(), resolver.NewProbeName("backend"))
		if errors.Is(err, ErrNoProbeNames) {
			return nil
		}
		return fmt.Errorf("got %w", err)
	})
}
