//go:build e2e

package harness

// Manager is a program that configures a host's network, with its settings.
type Manager struct {
	Name       string
	Unit       string // its systemd unit
	Configure  string // a script that edits the host's files before the first boot
	WaitOnline string // a command that succeeds when the manager considers the host online
}

// These managers lease an address for eth0. Each is set up to leave Docker's own links alone, and knows nothing of weft.
var (
	NetworkManager = Manager{
		Name:       "NetworkManager",
		Unit:       "NetworkManager",
		WaitOnline: "nm-online --quiet --timeout=5 --wait-for-startup && nm-online --quiet --timeout=5",
	}
	// Networkd matches every Ethernet link, as in Yocto.
	Networkd = Manager{
		Name:       "networkd",
		Unit:       "systemd-networkd",
		Configure:  `printf '%s\n' '[Match]' Type=ether 'Name=!veth*' '[Network]' DHCP=yes >/etc/systemd/network/80-wired.network`,
		WaitOnline: "/usr/lib/systemd/systemd-networkd-wait-online --timeout=5",
	}
	Dhcpcd = Manager{
		Name:       "dhcpcd",
		Unit:       "dhcpcd",
		Configure:  `sed -i '1i denyinterfaces veth*' /etc/dhcpcd.conf`,
		WaitOnline: "dhcpcd --dumplease -4 eth0",
	}
	ConnMan = Manager{
		Name:       "ConnMan",
		Unit:       "connman",
		Configure:  `sed -i '/^\[General\]/a NetworkInterfaceBlacklist=vmnet,vboxnet,virbr,ifb,ve-,vb-,docker,veth' /etc/connman/main.conf`,
		WaitOnline: "connmand-wait-online --timeout=5",
	}
	Ifupdown2 = Manager{
		Name:       "ifupdown2",
		Unit:       "networking",
		Configure:  `printf '%s\n' 'auto lo' 'iface lo inet loopback' 'auto eth0' 'iface eth0 inet dhcp' >/etc/network/interfaces`,
		WaitOnline: "ifquery --check --all",
	}
)

// Managers lists all managers of hack/managers.sh.
var Managers = []Manager{NetworkManager, Networkd, Dhcpcd, ConnMan, Ifupdown2}
