//go:build e2e

package harness

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TunnelEnd is one host's VXLAN tunnel endpoint on an overlay network.
type TunnelEnd struct {
	Bridge, Device string
	Local          netip.Addr // the tunnel's address on the underlay
	Mtu            int
}

// Overlay reads a host's tunnel settings from the kernel.
func (e *Engine) Overlay(tb testing.TB, network string) TunnelEnd {
	tb.Helper()
	var end TunnelEnd
	// The device is missing for a moment while the plugin creates it again for another underlay address.
	waittest.For(tb, e.Name+": the tunnel of network "+network, func() (err error) {
		end, err = e.readTunnel(network)
		return err
	})
	return end
}

// readTunnel reads a host's tunnel settings once.
func (e *Engine) readTunnel(network string) (TunnelEnd, error) {
	link, err := e.linkOf(network)
	if err != nil {
		return TunnelEnd{}, err
	}
	if link == "" {
		return TunnelEnd{}, fmt.Errorf("no network %s", network)
	}
	t := TunnelEnd{Bridge: link, Device: "wfx" + strings.TrimPrefix(link, "wfb")}
	out, err := Output(e.InNet("ip", "-d", "-j", "link", "show", "dev", t.Device))
	if err != nil {
		return t, err
	}
	var links []struct {
		MTU  int
		Info struct {
			Data struct{ Local, Local6 string } `json:"info_data"`
		} `json:"linkinfo"`
	}
	if err := json.Unmarshal([]byte(out), &links); err != nil {
		return t, err
	}
	t.Mtu = links[0].MTU
	t.Local, err = netip.ParseAddr(links[0].Info.Data.Local + links[0].Info.Data.Local6)
	return t, err
}
