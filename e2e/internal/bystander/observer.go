//go:build e2e

package bystander

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// These are owners of addresses.
const (
	hostOwner    = "host"
	unknownOwner = "unknown"
)

// The router sends packets for these addresses to the host. If the host forwards them, they return to the switch port.
const transit4, transit6 = "203.0.113.9", "2001:db8:9::9"

// Observer watches a host from its LAN and from within.
type Observer struct {
	lan     *harness.ManagedLAN
	host    *harness.ManagedHost
	capture *capture
	port    uint32            // the interface index of the host's switch port
	seen    int               // the number of frames that Sent has reported
	owners  map[string]string // by MAC or IP address
}

// Watch boots a host, and captures its frames from the first one on.
func Watch(tb testing.TB, lan *harness.ManagedLAN, name string, manager harness.Manager) (*Observer, *harness.ManagedHost) {
	tb.Helper()
	o := &Observer{lan: lan, capture: startCapture(tb, lan.Wire), owners: map[string]string{}}
	o.host = lan.Boot(tb, name, manager)
	if _, err := fmt.Sscanf(lan.Wire.Net(tb, "ip", "link", "show", "dev", o.host.Port), "%d:", &o.port); err != nil {
		tb.Fatal(err)
	}
	o.Label("router", harness.Client4, harness.Internet4)
	o.Label(hostOwner, o.host.MAC, o.host.Address(tb))
	for _, addr := range []string{transit4, transit6} {
		lan.Client.Net(tb, "ip", "route", "add", addr, "dev", lan.Card)
		lan.Client.Net(tb, "ip", "neighbor", "add", addr, "lladdr", o.host.MAC, "dev", lan.Card)
	}
	return o, o.host
}

// Label names the owner of MAC and IP addresses, for the facts that mention them.
func (o *Observer) Label(owner string, addresses ...string) {
	for _, address := range addresses {
		o.owners[address] = owner
	}
}

func (o *Observer) owner(address string) string { return cmp.Or(o.owners[address], unknownOwner) }

// SendTransit gives the host an IPv4 and an IPv6 packet that only a router would forward.
func (o *Observer) SendTransit(tb testing.TB) {
	tb.Helper()
	for _, addr := range []string{transit4, transit6} {
		o.lan.Client.Net(tb, "bash", "-c", "echo >/dev/udp/"+addr+"/9")
	}
}

// Sent counts the frames since its previous call, by facts such as "host sends ARP".
func (o *Observer) Sent(tb testing.TB) map[string]int {
	tb.Helper()
	frames := o.frames(tb)[o.seen:]
	o.seen += len(frames)
	return o.count(frames)
}

// SentWithin counts the frames of the coming period. The next call of Sent includes them.
func (o *Observer) SentWithin(tb testing.TB, period time.Duration) map[string]int {
	tb.Helper()
	before := len(o.frames(tb))
	time.Sleep(period)
	return o.count(o.frames(tb)[before:])
}

func (o *Observer) frames(tb testing.TB) []frame {
	tb.Helper()
	o.capture.flush(tb)
	return o.capture.frames(o.port)
}

func (o *Observer) count(frames []frame) map[string]int {
	counts := map[string]int{}
	for _, f := range frames {
		counts[o.owner(f.source)+" sends "+o.kind(f)]++
	}
	return counts
}
