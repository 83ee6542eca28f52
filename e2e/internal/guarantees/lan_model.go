//go:build e2e

package guarantees

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// lanModel is the part of the model that only the events of [lanScenario] change.
type lanModel struct {
	begun         bool // an event has happened
	onLastRelease bool // the plugin is not upgraded yet
	static        bool // weft address static was typed for staticRange

	routerKind, routerAddress  string
	routerHasMoved, routerFull bool
	hasIPv6                    bool // The router gets IPv6 with the first network that needs it.
	prefixChanges              int
	phoneAwake                 bool

	twoCards      bool
	replacedCards int
	cardRenamed   bool // since the plugin's start, so that weft may not have stored the name yet
}

// prefix returns the IPv6 prefix that the provider delegates now.
func (m *lanModel) prefix() netip.Prefix {
	return netip.MustParsePrefix(fmt.Sprintf("2001:db8:%x::/64", m.prefixChanges+1))
}

// otherName returns the name that docker rename gives to a container.
func otherName(name string) string {
	if name == "web" {
		return "db"
	}
	return "web"
}

// isOnlyLAN reports whether a network is the only one in the LAN's subnet, so that weft address needs no --space.
func (m *model) isOnlyLAN(network string) bool {
	for name, n := range m.networks {
		if name != network && n.segment != ownBridge {
			return false
		}
	}
	return m.networks[network] != nil && catalog[network].isRoomyLAN()
}

// possibleOnLAN has the conditions of the events and options of [lanScenario]. Only the runner knows addresses, and has more.
func (m *model) possibleOnLAN(e Event) bool {
	s, c := catalog[e.Network], m.containers[e.Container]
	running := c != nil && c.running
	named := e.Container != unnamed
	if m.onLastRelease {
		return e.Option == "" && s.ipv6 != bySLAAC && slices.Contains([]Kind{up, down, run, stop, start, remove, printerTakes, upgrade}, e.Kind)
	}
	switch e.Kind {
	case lastRelease:
		return !m.begun
	case upgrade:
		return false
	case run:
		return e.Option == "" || e.Option == withPort || named && s.isRoomyLAN() && s.subnet != ""
	case job:
		return m.networks[e.Network] != nil && s.dhcp
	case connect:
		return c != nil && !c.chosenIP && c.mac == ""
	case rename:
		return named && c != nil && !running && !c.givenPort && c.mac == "" && m.containers[otherName(e.Container)] == nil
	case reserve, forget:
		return named && !running && m.isOnlyLAN(e.Network)
	case declareStatic:
		return !m.static && s.dhcp && m.isOnlyLAN(e.Network)
	case routerReplaced, routerMoved, routerFull, phoneJoins:
		return !m.routerOff && !m.routerFull
	case routerReserves, printerTakes:
		return named && !running
	case leaseTaken:
		return running && m.routerAnswers()
	case oldHostReturns:
		return running && !m.cableOut
	case phoneSleeps:
		return m.phoneAwake
	case prefixChanges:
		return m.hasIPv6
	case reboot, powerCut:
		return m.canBoot(e.Option)
	default:
		return true
	}
}

func (m *model) canBoot(option string) bool {
	switch option {
	case cardAdded:
		return !m.twoCards
	case cardReplaced, cardLate, cardMissing:
		return !m.cardRenamed && !m.cableOut
	default:
		return true
	}
}

// applyOnLAN follows an event that the rest of the model already contains.
func (m *model) applyOnLAN(e Event) {
	m.begun = true
	switch e.Kind {
	case lastRelease:
		m.onLastRelease = true
	case upgrade:
		m.onLastRelease = false
		for _, c := range m.containers {
			c.unknownToEngine = true
		}
	case up:
		n := m.networks[e.Network]
		n.reserved = map[string]string{}
		maps.Copy(n.reserved, catalog[e.Network].reserved)
		n.createdIn = m.lanModel
	case run:
		c := m.containers[e.Container]
		c.chosenIP = slices.Contains(addressOptions, e.Option)
		if e.Option == withMAC {
			c.mac = chosenMAC(e.Container)
		}
	case rename:
		m.containers[otherName(e.Container)] = m.containers[e.Container]
		delete(m.containers, e.Container)
	case declareStatic:
		m.static = true
	case pluginReinstalled:
		m.static = m.static && !m.losesRecords(e)
	case routerReplaced:
		m.routerKind = e.Option
	case routerMoved:
		m.routerHasMoved = true
		m.routerAddress = map[string]string{harness.Client4: otherRouterAddress, otherRouterAddress: harness.Client4}[m.routerAddress]
	case routerFull:
		m.routerFull = true
	case prefixChanges:
		m.prefixChanges++
	case phoneJoins, leaseTaken, phoneSleeps:
		m.phoneAwake = e.Kind != phoneSleeps
	case devicesLeave:
		m.phoneAwake = false
		m.routerFull = false
	case cardRenamed, reboot, powerCut:
		m.cardRenamed = e.Kind == cardRenamed || e.Option == cardMissing
	default: // The other events leave this part as it was.
	}
	m.hasIPv6 = m.hasIPv6 || catalog[e.Network].ipv6 != withoutIPv6
}

// fixedAddress returns the address of --ip or of a reservation in weft, or the zero Addr.
func (m *model) fixedAddress(at attachment) netip.Addr {
	if c := m.containers[at.container]; c != nil && c.chosenIP {
		return c.ip
	}
	ip, _ := netip.ParseAddr(m.networks[at.network].reserved[at.container]) // Most names have none.
	return ip
}

// reservedForOther reports whether weft reserves an address for another name.
func (m *model) reservedForOther(at attachment, ip netip.Addr) bool {
	for name, n := range m.networks {
		applies := name == at.network || n.dhcp && catalog[at.network].dhcp
		if applies && n.reservesForOther(at.container, ip) {
			return true
		}
	}
	return false
}

func (s networkSpec) reservesForOther(container string, ip netip.Addr) bool {
	for name, reserved := range s.reserved {
		if name != container && reserved == ip.String() {
			return true
		}
	}
	return false
}

// chosenMACOf returns a container's --mac-address, or "".
func (m *model) chosenMACOf(name string) string {
	if c := m.containers[name]; c != nil {
		return c.mac
	}
	return ""
}
