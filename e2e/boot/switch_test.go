//go:build e2e

package boot

import (
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

const (
	nativeVLAN = 1 // its frames have no tag
	// An 802.1Q tag follows the two MAC addresses.
	tagStart, tagEnd = 12, 16
	vlanIDMask       = 0xfff
	maxFrame         = 2048
)

func vlanLink(vlan uint16) string { return fmt.Sprintf("vlan%d", vlan) }

// newSwitch gives a namespace one interface for each VLAN, and returns the cable of a trunk port. It tags frames itself,
// because the machine's kernel may have no VLANs.
func newSwitch(t *testing.T, ns *netnstest.NS, vlans []uint16) (cable *os.File) {
	t.Helper()
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	must(t, err)
	trunk := closedAtEnd(t, os.NewFile(uintptr(pair[0]), "trunk"))
	accessPorts := map[uint16]*os.File{}
	for _, vlan := range vlans {
		tap := &netlink.Tuntap{
			Name: vlanLink(vlan),
			Mode: netlink.TUNTAP_MODE_TAP, Flags: netlink.TUNTAP_NO_PI, Queues: 1, NonPersist: true,
		}
		ns.Do(func() { must(t, netlink.LinkAdd(tap)) })
		ns.Exec("ip", "link", "set", tap.Name, "up")
		accessPorts[vlan] = closedAtEnd(t, tap.Fds[0])
		go forward(accessPorts[vlan], func(frame []byte) (*os.File, []byte) { return trunk, addTag(frame, vlan) })
	}
	go forward(trunk, func(frame []byte) (*os.File, []byte) {
		untagged, vlan := removeTag(frame)
		return accessPorts[vlan], untagged
	})
	return closedAtEnd(t, os.NewFile(uintptr(pair[1]), "cable"))
}

// forward sends on the frames of a port, until it is closed. egress returns nil for a frame that has no port.
func forward(port *os.File, egress func(frame []byte) (*os.File, []byte)) {
	buffer := make([]byte, maxFrame)
	for {
		n, err := port.Read(buffer)
		if err != nil {
			return
		}
		if to, frame := egress(buffer[:n]); to != nil {
			_, _ = to.Write(frame) // It fails only when the test ends. While the host is off, frames queue.
		}
	}
}

func addTag(frame []byte, vlan uint16) []byte {
	if vlan == nativeVLAN {
		return frame
	}
	tag := binary.BigEndian.AppendUint16(nil, unix.ETH_P_8021Q)
	tag = binary.BigEndian.AppendUint16(tag, vlan)
	return slices.Insert(frame, tagStart, tag...)
}

func removeTag(frame []byte) (untagged []byte, vlan uint16) {
	if len(frame) < tagEnd || binary.BigEndian.Uint16(frame[tagStart:]) != unix.ETH_P_8021Q {
		return frame, nativeVLAN
	}
	vlan = binary.BigEndian.Uint16(frame[tagStart+2:]) & vlanIDMask
	return slices.Delete(frame, tagStart, tagEnd), vlan
}

func closedAtEnd(t *testing.T, f *os.File) *os.File {
	t.Helper()
	t.Cleanup(func() { _ = f.Close() })
	return f
}
