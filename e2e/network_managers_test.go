//go:build e2e

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	// releaseWithoutExclusions left the host's network manager as it was.
	releaseWithoutExclusions = "0bd4ab39"
	// leaseTime is how long a manager gets to lease an address on a link that it should leave alone.
	leaseTime = 15 * time.Second

	startLANAndBridgeContainers = `weft network create lan --lan
		docker network create -d weft:latest --ipam-driver weft:latest net1
		docker run -d --name web --network lan nginx
		docker run -d --name app --network net1 nginx`
	reachLANAndBridgeContainers = `for address in $(docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' web app); do
			ping -c 1 -W 1 $address
		done`
	listManagerFiles   = `find /etc/dhcpcd.conf /etc/connman /etc/systemd/network -type f -printf '%p %m %u:%g\n' -exec sha256sum {} + | sort`
	showCarrierChanges = "cat /sys/class/net/eth0/carrier_changes"
)

// managersOfAllLinks returns configurations in which a manager takes weft's links.
func managersOfAllLinks() map[string]harness.Manager {
	with := func(m harness.Manager, configure string) harness.Manager {
		m.Configure = configure
		return m
	}
	return map[string]harness.Manager{
		"dhcpcd-stock":    with(harness.Dhcpcd, ""),
		"dhcpcd-no-veth":  harness.Dhcpcd,
		"ConnMan-stock":   with(harness.ConnMan, ""),
		"ConnMan-no-veth": harness.ConnMan,
		"networkd-ether":  harness.Networkd,
		"networkd-catch-all": with(harness.Networkd, `printf '%s\n' '[Match]' 'Name=*' 'Type=!loopback bridge' '[Network]' DHCP=yes \
				KeepConfiguration=dhcp-on-stop >/usr/lib/systemd/network/zz-default.network
			printf '%s\n' '[Match]' 'Name=veth*' '[Link]' Unmanaged=yes >/usr/lib/systemd/network/50-veth.network`),
	}
}

// An earlier release runs, and the manager has taken its links. The upgrade frees them and all later ones.
func TestInstallTakesLinksBackFromNetworkManager(t *testing.T) {
	harness.OnlyNightly(t, "upgrades under dhcpcd, ConnMan and networkd")
	t.Parallel()
	earlier := releasetest.Bundle(t, releaseWithoutExclusions)
	for name, manager := range managersOfAllLinks() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := harness.NewManagedLAN(t).Boot(t, "one", manager)
			files := h.Must(t, listManagerFiles)
			h.Unpack(t, earlier)
			h.Must(t, "weft-plugin/weft install\n"+startLANAndBridgeContainers)
			h.Unpack(t, harness.Suite.Bundle)
			await(t, doctorOutput(h), "links-managed", manager.Name, "its configuration covers wfs", "type weft install")
			// Repair removes a lease from the host sub-interface, but not the link-local address of a bridge's port.
			if manager.Unit != harness.Networkd.Unit {
				await(t, doctorOutput(h), manager.Name+" has added the address 169.254.")
			}

			h.Must(t, "docker stop web app; weft-plugin/weft install --dry-run")
			wantScriptOutput(t, h, listManagerFiles, files)
			carrierChanges := h.Must(t, showCarrierChanges)
			out := h.Must(t, "weft-plugin/weft install 2>&1")
			t.Log(out)
			lacks(t, out, "may still configure")
			wantScriptOutput(t, h, showCarrierChanges, carrierChanges)
			if asks := strings.Contains(out, "First restart ConnMan"); asks != (manager.Unit == "connman") {
				t.Fatalf("install asks for a restart: %t", asks)
			} else if asks {
				h.Must(t, "systemctl restart connman")
			}
			h.Must(t, "docker start web app")
			wantLinksLeftAlone(t, h)

			h.Must(t, "docker restart web app")
			time.Sleep(leaseTime)
			lacks(t, doctorOutput(h)(), "foreign-address")
			wantLinksLeftAlone(t, h)
			h.Must(t, "weft-plugin/weft install | grep 'nothing is changed'")

			carrierChanges = h.Must(t, showCarrierChanges)
			t.Log(h.Must(t, "docker rm -f web app; docker network rm lan net1; weft uninstall --all"))
			wantScriptOutput(t, h, listManagerFiles, files)
			wantScriptOutput(t, h, showCarrierChanges, carrierChanges)
		})
	}
}

func TestInstallLeavesManagerOfOneCardAlone(t *testing.T) {
	harness.OnlyNightly(t, "networkd and a DHCP client for single links")
	t.Parallel()
	manager := harness.Networkd
	manager.Configure = `printf '%s\n' '[Match]' Name=eth0 '[Network]' DHCP=yes >/etc/systemd/network/10-eth0.network`
	h := harness.NewManagedLAN(t).Boot(t, "one", manager)
	files := h.Must(t, listManagerFiles)
	h.Unpack(t, harness.Suite.Bundle)
	h.Must(t, "weft-plugin/weft install\n"+startLANAndBridgeContainers)
	wantLinksLeftAlone(t, h)

	// No server answers on a bridge's port, so dhcpcd falls back to a link-local address.
	h.Must(t, "cd /sys/class/net; systemd-run dhcpcd -4 --nobackground --nohook resolv.conf wfv*")
	lacks(t, await(t, doctorOutput(h), "dhcpcd has added the address 169.254.", "stop dhcpcd on wfv"), "its configuration covers")
	h.Must(t, "weft-plugin/weft install")
	wantScriptOutput(t, h, listManagerFiles, files)
}

func TestLocalNamesResolveBetweenHostContainerAndLAN(t *testing.T) {
	harness.OnlyNightly(t, "avahi on a host, in its container and on the LAN")
	t.Parallel()
	lan := harness.NewManagedLAN(t)
	h := lan.Boot(t, "one", harness.Ifupdown2)
	device := lan.Boot(t, "device", harness.Ifupdown2)
	h.ClaimLocalName(t)
	h.Unpack(t, harness.Suite.Bundle)
	h.Must(t, "weft-plugin/weft install\n"+startLANAndBridgeContainers)
	h.Must(t, `printf '%s\n' '[server]' host-name=web enable-dbus=no >avahi.conf
		systemd-run --unit=web-avahi -p TemporaryFileSystem=/run -p NetworkNamespacePath=/proc/$(docker inspect -f '{{.State.Pid}}' web)/ns/net \
			avahi-daemon --no-chroot --no-rlimits --file=/root/avahi.conf`)
	h.Eventually(t, "ping -4 -c 1 -W 1 web.local")
	h.Eventually(t, "nsenter --net --mount --target $(systemctl show -P MainPID web-avahi) ping -4 -c 1 -W 1 one.local")
	device.Eventually(t, "ping -4 -c 1 -W 1 web.local")

	// A lookup shows only the first of several responses. So look at all that the device has cached.
	for range 10 {
		device.Must(t, "systemctl reset-failed; systemctl restart avahi-daemon")
		device.Eventually(t, "ping -4 -c 1 -W 1 one.local")
		time.Sleep(time.Second)
		device.Must(t, "systemctl kill --kill-whom=main --signal=USR1 avahi-daemon")
		cache := device.Eventually(t, `journalctl -o cat _PID=$(systemctl show -P MainPID avahi-daemon) | grep -P '^one\.local\s+IN\s+A\s'`)
		lacks(t, cache, "169.254.")
	}
}

// doctorOutput returns a function that runs the doctor of the unpacked bundle.
func doctorOutput(h *harness.ManagedHost) func() string {
	return func() string {
		out, _ := h.Run("weft-plugin/weft doctor --json") // The exit code tells of findings.
		return out
	}
}

func wantScriptOutput(t *testing.T, h *harness.ManagedHost, script, want string) {
	t.Helper()
	if got := h.Must(t, script); got != want {
		t.Errorf("%s:\n%s\nwant:\n%s", script, got, want)
	}
}

// wantLinksLeftAlone waits until the host has its route, its name and its containers, and doctor blames no manager.
func wantLinksLeftAlone(t *testing.T, h *harness.ManagedHost) {
	t.Helper()
	h.Eventually(t, "! ip -4 route | grep -E '^(default|[0-9.]+/).* dev wf[sv]'")
	h.Eventually(t, "ping -c 1 -W 1 "+harness.Internet4)
	h.Eventually(t, reachLANAndBridgeContainers)
	h.Eventually(t, h.Manager.WaitOnline)
	h.Eventually(t, "getent ahostsv4 one.lan | grep -wF "+h.Address(t))
	waittest.Until(t, "doctor finds no manager on weft's links", func() bool {
		out := doctorOutput(h)()
		return out != "" && !strings.Contains(out, "links-managed") && !strings.Contains(out, "foreign-address")
	})
}

// At boot, containers can start before the host has its lease. They then ask for the host's address by ARP.
func TestDhcpcdSeesNoConflictWhenWeftAnswersForHost(t *testing.T) {
	harness.OnlyNightly(t, "dhcpcd with a late lease")
	t.Parallel()
	h := harness.NewManagedLAN(t).Boot(t, "one", harness.Dhcpcd)
	h.Unpack(t, harness.Suite.Bundle)
	h.Must(t, `weft-plugin/weft install
		weft network create lan --lan
		systemctl stop dhcpcd
		ip -4 addr flush dev eth0
		docker run -d --name first --network lan nginx
		docker run -d --name second --network lan nginx
		systemctl start dhcpcd`)
	h.Eventually(t, "ip route | grep 'default via'")
	address := h.Address(t)
	for _, name := range []string{"first", "second"} {
		h.Eventually(t, "nsenter --net --target $(docker inspect -f '{{.State.Pid}}' "+name+") ping -c 2 -W 1 "+address)
	}
	lacks(t, h.Must(t, "journalctl --sync; journalctl --unit dhcpcd"), "claims "+address)
	if now := h.Address(t); now != address {
		t.Errorf("the host has moved from %s to %s", address, now)
	}
}
