package dhcptest

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// runNetworkd is a script that starts systemd-networkd in the tree $1, with the files of the folder $2. With a read-only
// /sys, networkd does not wait for udev. setpriv changes the user, because networkd would lose the signal that ends it
// with the test if it did so itself.
const runNetworkd = `mkdir -p "$2/state/network"
cd "$1"
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
mount -t tmpfs -o mode=755 run run
mount --bind "$2/state" var/lib/systemd
mkdir -p run/systemd/netif run/systemd/network
install -m 644 "$2/lan.network" run/systemd/network/00-lan.network
chroot . chown systemd-network: /run/systemd/netif /var/lib/systemd/network
caps=+net_admin,+net_bind_service,+net_broadcast,+net_raw
export SYSTEMD_LOG_TARGET=console SYSTEMD_LOG_LEVEL=debug
exec chroot . setpriv --reuid systemd-network --regid systemd-network --clear-groups \
	--inh-caps $caps --ambient-caps $caps --pdeathsig KILL /usr/lib/systemd/systemd-networkd`

// networkd returns the arguments for unshare that start systemd-networkd. The server's own address is Router. Of the
// options, it sends only the router and the times, and it reserves addresses only by MAC address.
func (s *Server) networkd() []string {
	c := s.cfg
	var b strings.Builder
	line := func(format string, arg ...any) { fmt.Fprintf(&b, format+"\n", arg...) }
	line("[Match]\nName=%s", c.Link)
	line("[Network]\nAddress=%s/%d\nDHCPServer=yes\nKeepConfiguration=yes\nIPv6AcceptRA=no", c.Router, c.Subnet.Bits())
	line("[DHCPServer]\nEmitDNS=no\nEmitNTP=no\nEmitSIP=no\nEmitTimezone=no")
	line("PoolOffset=%d\nPoolSize=%d", distance(c.Subnet.Masked().Addr(), c.First), distance(c.First, c.Last)+1)
	line("DefaultLeaseTimeSec=%.0f", c.Lease.Seconds())
	if c.Renew != 0 {
		line("SendOption=58:uint32:%.0f\nSendOption=59:uint32:%.0f", c.Renew.Seconds(), c.Rebind.Seconds())
	}
	for _, r := range c.Reservations {
		line("[DHCPServerStaticLease]\nMACAddress=%s\nAddress=%s", r.MAC, r.Address)
	}
	s.write("lan.network", b.String())
	return []string{"--mount", "sh", "-ec", runNetworkd, "sh", c.Tree, s.dir}
}

// distance returns how many IPv4 addresses it is from one to the other.
func distance(from, to netip.Addr) uint32 {
	return binary.BigEndian.Uint32(to.AsSlice()) - binary.BigEndian.Uint32(from.AsSlice())
}

// enableNetworkdStorage tells networkd that it can write its lease file, as a unit does at boot. It serves nobody before.
func (s *Server) enableNetworkdStorage() {
	s.tb.Helper()
	// Until then, the process may still have the files of the real machine.
	waittest.Until(s.tb, "networkd starts", func() bool { return strings.Contains(s.Log()[s.past:], "Enumeration completed") })
	pid := strconv.Itoa(s.cmd.Process.Pid)
	networkctl := exec.Command("nsenter", "--target", pid, "--mount", "--net", "--root", "--wd", "networkctl", "persistent-storage", "yes")
	if out, err := networkctl.CombinedOutput(); err != nil {
		s.tb.Fatalf("networkctl: %v\n%s", err, out)
	}
}

// networkdLeases reads JSON in which addresses are arrays of bytes.
func (s *Server) networkdLeases(out map[netip.Addr]Lease, b []byte) {
	s.tb.Helper()
	if len(b) == 0 {
		return
	}
	var file struct {
		Leases []struct {
			Address                [4]byte
			HardwareAddress        [6]byte
			ExpirationRealtimeUSec int64
		}
	}
	if err := json.Unmarshal(b, &file); err != nil {
		s.tb.Fatalf("read leases: %v", err)
	}
	for _, l := range file.Leases {
		out[netip.AddrFrom4(l.Address)] = Lease{MAC: colons(l.HardwareAddress[:]), Ends: time.UnixMicro(l.ExpirationRealtimeUSec)}
	}
}
