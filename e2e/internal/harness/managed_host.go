//go:build e2e

package harness

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// ManagedHost is a Debian 13 host that boots systemd, udev, avahi, a network manager and Docker: 29 if that is the
// engine under test, otherwise Debian's. It has the images nginx and busybox, and no weft.
type ManagedHost struct {
	Name    string
	MAC     string // of eth0
	Port    string // its port on the switch
	Manager Manager

	lan     *ManagedLAN
	machine *Machine  // owns the network namespace and the directory
	script  *exec.Cmd // hack/systemd.sh
	power   io.Closer // Closing power ends the script, and with it the host.
	systemd string    // the process ID
}

// hostPath is the PATH of root on a managed host.
const hostPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// prepareDisk is a script that writes a host's own files, as a layer over the tree.
const prepareDisk = `mkdir -p shared disk/files disk/work root
mount -t overlay -o "lowerdir=$tree,upperdir=disk/files,workdir=disk/work" overlay root
cd root
echo "$name" >etc/hostname
printf '127.0.0.1 localhost\n127.0.1.1 %s\n' "$name" >etc/hosts
tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
rm -f etc/resolv.conf
echo "nameserver $router" >etc/resolv.conf
mkdir -p etc/docker
printf '{"dns": ["%s"], "storage-driver": "overlay2"}' "$router" >etc/docker/daemon.json
if [ -n "$engine" ]; then
	cp "$engine/usr/sbin/dockerd" "$engine/usr/sbin/docker-proxy" usr/sbin
	cp "$engine$(chroot "$engine" sh -c 'command -v runc')" usr/local/sbin
fi
chroot . systemctl enable "$unit"
chroot . bash -ec "$configure"`

// importImages is a script that lets busybox stand in for the images of the manual, because no registry is reachable.
const importImages = `mkdir -p image/bin
cd image
cp /usr/bin/busybox bin
for program in httpd ip nc ping sh sleep wget; do ln -s busybox bin/$program; done
echo 'Welcome to nginx!' >index.html
tar -c . | docker import - busybox
tar -c . | docker import --change 'CMD ["httpd","-f"]' --change 'STOPSIGNAL KILL' - nginx`

// Boot adds a host to the LAN, and waits until it has a lease and Docker runs.
func (l *ManagedLAN) Boot(tb testing.TB, name string, manager Manager) *ManagedHost {
	tb.Helper()
	l.hosts++
	h := &ManagedHost{
		Name:    name,
		MAC:     fmt.Sprintf("02:00:00:00:01:%02x", l.hosts),
		Port:    "p-" + name,
		Manager: manager,
		lan:     l,
		machine: NewMachine(tb, name, ""),
	}
	prepare := h.machine.InNet("unshare", "--mount", "sh", "-ec", prepareDisk)
	prepare.Dir = h.machine.Dir
	prepare.Env = []string{hostPath, "tree=" + l.tree, "name=" + name, "router=" + Client4, "unit=" + manager.Unit, "configure=" + manager.Configure}
	if Suite.Version.Major >= 29 {
		prepare.Env = append(prepare.Env, "engine="+Suite.Version.Root)
	}
	if _, err := Output(prepare); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if tb.Failed() {
			h.printState(tb)
			h.keepJournal(tb)
		}
		h.powerOff()
	})
	h.powerOn(tb)
	h.Must(tb, importImages)
	return h
}

func (h *ManagedHost) powerOn(tb testing.TB) {
	tb.Helper()
	h.lan.Wire.Net(tb, "ip", "link", "add", h.Port, "type", "veth", "peer", "name", h.lan.Card, "address", h.MAC, "netns", h.machine.PID())
	h.lan.Wire.Net(tb, "ip", "link", "set", h.Port, "master", "sw0", "up")

	script := exec.Command("../hack/systemd.sh", filepath.Join(h.machine.Dir, "shared"), "sh", "-c", "echo $SYSTEMD_PID; exec cat")
	script.Env = []string{hostPath, "TREE=" + h.lan.tree, "DISK=" + filepath.Join(h.machine.Dir, "disk"), "NETWORK_OF=" + h.machine.PID()}
	var stderr Transcript
	script.Stderr = &stderr
	stdin, err := script.StdinPipe()
	if err != nil {
		tb.Fatal(err)
	}
	stdout, err := script.StdoutPipe()
	if err != nil {
		tb.Fatal(err)
	}
	if err := script.Start(); err != nil {
		tb.Fatal(err)
	}
	h.script, h.power = script, stdin
	pid, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		h.powerOff()
		tb.Fatalf("%s does not boot: %s", h.Name, stderr.String())
	}
	h.systemd = strings.TrimSpace(pid)
	h.Eventually(tb, "ip route show default dev eth0 | grep via")
	// At boot, Docker may wait two minutes for a manager that never reports the host online.
	WaitLong(tb, "Docker on "+h.Name, func() error {
		_, err := h.Run("systemctl is-active docker")
		return err
	})
}

func (h *ManagedHost) powerOff() {
	if h.script == nil {
		return
	}
	_ = h.power.Close()
	_ = h.script.Wait() // powerOn has reported a failure.
	h.script, h.systemd = nil, ""
}

// Reboot stops Docker, cuts the power, and boots the host with the same files. The boot ID stays.
func (h *ManagedHost) Reboot(tb testing.TB) {
	tb.Helper()
	h.Must(tb, "systemctl stop docker.socket docker")
	h.powerOff()
	h.lan.PowerCycle(tb, h.machine)
	h.powerOn(tb)
}

// Run runs a bash script as root in /root, and returns its stdout. The first command that fails ends it.
func (h *ManagedHost) Run(script string) (string, error) {
	if h.systemd == "" {
		return "", fmt.Errorf("%s is off", h.Name)
	}
	c := exec.Command("nsenter", "--all", "--target", h.systemd, "bash", "-ec", "cd; "+script)
	c.Env = []string{hostPath, "HOME=/root"}
	return Output(c)
}

// Must is like Run, but ends the test if the script fails, and trims the output.
func (h *ManagedHost) Must(tb testing.TB, script string) string {
	tb.Helper()
	out, err := h.Run(script)
	if err != nil {
		tb.Fatalf("%s: %v\n%s", h.Name, err, out)
	}
	return strings.TrimSpace(out)
}

// Eventually repeats a script until it succeeds, and returns its trimmed output.
func (h *ManagedHost) Eventually(tb testing.TB, script string) (out string) {
	tb.Helper()
	waittest.For(tb, h.Name, func() (err error) {
		out, err = h.Run(script)
		return err
	})
	return strings.TrimSpace(out)
}

// Address returns the leased address of eth0.
func (h *ManagedHost) Address(tb testing.TB) string {
	tb.Helper()
	return h.Eventually(tb, `ip -4 address show dev eth0 | grep -oP 'inet \K198[0-9.]+'`)
}

// ClaimLocalName restarts avahi once the host has its IPv6 address, so that it certainly answers to NAME.local.
//
// avahi withdraws the link-local address when a global one arrives. If it is still probing then, it takes its own probe
// for a conflict, and calls the host NAME-2 from then on: https://github.com/avahi/avahi/issues/117.
func (h *ManagedHost) ClaimLocalName(tb testing.TB) {
	tb.Helper()
	h.Eventually(tb, "ip -6 address show dev eth0 scope global -tentative | grep inet6")
	h.Must(tb, "systemctl restart avahi-daemon")
}

// Home returns the path at which the test process finds the host's /root.
func (h *ManagedHost) Home() string { return filepath.Join("/proc", h.systemd, "root/root") }

// Unpack puts a bundle, such as Suite.Bundle, in /root/weft-plugin.
func (h *ManagedHost) Unpack(tb testing.TB, bundle string) {
	tb.Helper()
	h.Must(tb, "rm -rf weft-plugin")
	if _, err := Output(exec.Command("cp", "-a", bundle+"/.", filepath.Join(h.Home(), "weft-plugin"))); err != nil {
		tb.Fatal(err)
	}
}

func (h *ManagedHost) printState(tb testing.TB) {
	tb.Helper()
	out, err := h.Run("ip -brief address; ip route; systemctl --failed --no-legend; journalctl --lines=40 --unit=docker --unit=" + h.Manager.Unit)
	if err != nil {
		tb.Log(err)
	}
	tb.Logf("state of %s:\n%s", h.Name, out)
}

func (h *ManagedHost) keepJournal(tb testing.TB) {
	tb.Helper()
	journal, err := h.Run("journalctl")
	if err != nil {
		tb.Log(err)
		return
	}
	h.machine.keepLog(tb, []byte(journal))
}
