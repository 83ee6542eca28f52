//go:build e2e

package guarantees

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// slowReply is how long a device that saves power needs to answer: longer than the short probe waits, and a tenth of the
// whole one.
const slowReply = 30 * time.Millisecond

// device is a neighbor on the LAN, which may take an address that containers want too.
type device struct {
	t         *testing.T
	lan       *harness.LAN
	name, own string           // own is a further address, which no container wants
	plugged   *harness.Machine // nil until a history needs it
	ip        netip.Addr       // the address for which it answers now, if any
	slow      *arpResponder    // nil if its kernel answers
}

func (d *device) mac() string { return harness.CardMAC(d.own) }

func (d *device) machine() *harness.Machine {
	if d.plugged == nil {
		lan := *d.lan
		lan.Card = firstCard
		d.plugged = lan.Station(d.t, d.name, d.own+"/24")
	}
	return d.plugged
}

func (d *device) take(ip netip.Addr) {
	d.leave()
	d.ip = ip
	d.machine().Net(d.t, "ip", "addr", "add", ip.String(), "dev", firstCard, "nodad")
	waittest.Until(d.t, d.name+" has its address", func() bool { // A work queue of the kernel completes an IPv6 address.
		return ip.Is4() || d.machine().Net(d.t, "ip", "-6", "route", "show", "table", "local", ip.String()) != ""
	})
}

func (d *device) takeSlowly(ip netip.Addr) {
	d.leave()
	d.ip = ip
	owners := map[netip.Addr]string{ip: d.mac()}
	d.slow = startARPResponder(d.t, d.machine(), slowReply, func(asked netip.Addr) string { return owners[asked] })
}

func (d *device) leave() {
	if d.slow != nil {
		d.slow.close()
	} else if d.ip.IsValid() {
		d.machine().Net(d.t, "ip", "addr", "del", netip.PrefixFrom(d.ip, d.ip.BitLen()).String(), "dev", firstCard)
	}
	d.ip = netip.Addr{}
	d.slow = nil
}

// cacheWrongMAC gives the device an outdated neighbor entry. It sends nothing there, so only an announcement corrects it.
func (d *device) cacheWrongMAC(ip netip.Addr) {
	d.withCard(func(index int) error {
		wrong := net.HardwareAddr{2, 0, 0, 0, 0, 1}
		return netlink.NeighSet(&netlink.Neigh{LinkIndex: index, IP: ip.AsSlice(), HardwareAddr: wrong, State: netlink.NUD_STALE})
	})
}

// cachedMAC returns the MAC address of a neighbor entry, or "".
func (d *device) cachedMAC(ip netip.Addr) (mac string) {
	d.withCard(func(index int) error {
		entries, err := netlink.NeighList(index, netlink.FAMILY_ALL)
		for _, entry := range entries {
			if entry.IP.Equal(ip.AsSlice()) {
				mac = entry.HardwareAddr.String()
			}
		}
		return err
	})
	return mac
}

func (d *device) withCard(f func(index int) error) {
	inNamespace(d.t, namespaceOf(d.machine()), func() {
		waittest.For(d.t, "the neighbor cache of "+d.name, func() error {
			card, err := netlink.LinkByName(firstCard)
			if err != nil {
				return err
			}
			return f(card.Attrs().Index)
		})
	})
}

// deviceAt returns the device that answers for an address, or nil.
func (s *site) deviceAt(ip netip.Addr) *device {
	for _, d := range []*device{s.phone, s.printer} {
		if ip.IsValid() && d.ip == ip {
			return d
		}
	}
	return nil
}
