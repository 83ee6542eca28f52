//go:build e2e

package guarantees

import (
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

const (
	hostName      = "host"
	hostPrefix    = harness.Host4 + "/24"
	vlanName      = "vlan10"
	cameraAddress = "198.51.100.101"
)

// site is what surrounds the engine: the host's own network configuration, the LAN with its router, and a VLAN with a
// camera.
type site struct {
	t      *testing.T
	lan    *harness.LAN
	router *router
	camera *harness.Machine
	modem  *harness.Machine // nil without a second card

	phone, printer, laptop *device
}

// quickARP is a script that makes a device check its neighbors often. Otherwise, a history would wait for a minute
// whenever an announcement is lost because the cable is out.
const quickARP = `
for family in ipv4 ipv6; do
	cd /proc/sys/net/$family/neigh/eth0
	echo 100 >retrans_time_ms; echo 1000 >base_reachable_time_ms; echo 1 >delay_first_probe_time
done
`

func newSite(t *testing.T) *site {
	t.Helper()
	lan := newLAN(t, harness.Host4)
	return &site{
		t: t, lan: lan, router: startDHCP(t, lan), camera: harness.NewMachine(t, "camera", ""),
		phone:   &device{t: t, lan: lan, name: "phone", own: "198.51.100.91"},
		printer: &device{t: t, lan: lan, name: "printer", own: "198.51.100.92"},
		laptop:  &device{t: t, lan: lan, name: "laptop", own: "198.51.100.93"},
	}
}

// newLAN returns a switch with a router. The router sends to the host at nextHop what is not for the LAN, and so tries
// the addresses of other networks too.
func newLAN(t *testing.T, nextHop string) *harness.LAN {
	t.Helper()
	lan := harness.NewLANOf(t, firstCard, harness.Client4+"/24")
	lan.Client.Net(t, "sh", "-ec", "ip route add default via "+nextHop+quickARP)
	return lan
}

func (s *site) sh(m *harness.Machine, script string) {
	m.Net(s.t, "sh", "-ec", script)
}

// configure does what a host's own configuration does at boot, after the card has its address.
func (s *site) configure(host *harness.Machine, m *model) {
	s.configureCards(host, m)
	s.awaitCarrier(host, m.card)
	host.Net(s.t, "ip", "route", "add", "default", "via", m.routerAddress)
	if m.cableOut {
		setCable(s.t, s.lan, hostName, "down")
	}
	s.camera.DeletePort(s.t, "eth0") // It may be left from before the boot.
	if !m.vlanMissing {
		s.addVLAN(host)
	}
	if m.firewall {
		s.loadFirewall(host)
	}
}

// addVLAN gives the host an interface that has its card's MAC address and leads to another segment, as a VLAN interface
// does. Not every kernel has VLAN links, so it is a bridge with one port.
func (s *site) addVLAN(host *harness.Machine) {
	s.sh(s.camera, "ip link add eth0 address "+harness.CardMAC(cameraAddress)+" up type veth peer name camera netns "+host.PID()+"\n"+
		"ip addr add "+cameraAddress+"/24 dev eth0"+quickARP)
	s.sh(host, "ip link add "+vlanName+" address "+harness.CardMAC(harness.Host4)+" up type bridge\n"+
		"ip link set camera master "+vlanName+" up")
}

func (s *site) removeVLAN(host *harness.Machine) {
	host.Net(s.t, "ip", "link", "del", vlanName)
	s.camera.DeletePort(s.t, "eth0")
}

// setCable sets a host's switch port "up" or "down".
func setCable(t *testing.T, lan *harness.LAN, host, state string) {
	t.Helper()
	lan.Wire.Net(t, "ip", "link", "set", "p-"+host, state)
}

func addDefaultRoute(t *testing.T, host *harness.Machine) {
	t.Helper()
	host.Net(t, "ip", "route", "add", "default", "via", harness.Client4)
}

// loadFirewall loads the firewall of docs/firewall.md, without a rule for any port.
func (s *site) loadFirewall(host *harness.Machine) {
	host.Net(s.t, "nft", `table inet filter {
		chain forward {
			type filter hook forward priority 0; policy drop;
			ct state established,related accept
			meta mark and 0x10000000 != 0 accept
		}
	}`)
}
