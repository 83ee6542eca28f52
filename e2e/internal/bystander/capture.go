//go:build e2e

package bystander

import (
	"encoding/binary"
	"net"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// These are the lengths of the headers in a pcap file of the link type LINUX_SLL2.
const (
	fileHeaderLen   = 24
	recordHeaderLen = 16
	linkHeaderLen   = 20
)

const loopbackIndex = 1

// frame is an Ethernet frame that the switch has received.
type frame struct {
	source    string // the MAC address
	etherType uint16
	payload   []byte
}

// capture is a tcpdump on all ports of a switch, including those that are added later.
type capture struct {
	wire *harness.Machine
	pcap harness.Transcript
}

func startCapture(tb testing.TB, wire *harness.Machine) *capture {
	tb.Helper()
	c := &capture{wire: wire}
	var stderr harness.Transcript
	tcpdump := wire.InNet("tcpdump", "-i", "any", "-y", "LINUX_SLL2", "-Q", "in", "-s", "256", "--immediate-mode", "-U", "-w", "-")
	tcpdump.Stdout, tcpdump.Stderr = &c.pcap, &stderr
	if err := tcpdump.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { harness.KillProcess(tcpdump) })
	waittest.Until(tb, "tcpdump listens", func() bool { return strings.Contains(stderr.String(), "listening on") })
	return c
}

// flush waits until tcpdump has written all frames so far. A datagram on the switch's loopback marks their end.
func (c *capture) flush(tb testing.TB) {
	tb.Helper()
	markers := c.markers()
	c.wire.Net(tb, harness.Suite.Probe, "emit", "127.0.0.1:9=00")
	waittest.Until(tb, "tcpdump writes the marker", func() bool { return c.markers() > markers })
}

func (c *capture) markers() (count int) {
	for _, f := range c.frames(loopbackIndex) {
		if f.etherType == etherTypeIPv4 && parseIPv4(f.payload).protocol == protocolUDP {
			count++
		}
	}
	return count
}

// frames returns what the port with an interface index has received.
func (c *capture) frames(port uint32) (all []frame) {
	rest := []byte(c.pcap.String())
	rest = rest[min(fileHeaderLen, len(rest)):]
	for len(rest) >= recordHeaderLen {
		end := recordHeaderLen + int(binary.NativeEndian.Uint32(rest[8:]))
		if end > len(rest) {
			break
		}
		record := rest[recordHeaderLen:end]
		rest = rest[end:]
		if binary.BigEndian.Uint32(record[4:]) == port {
			all = append(all, frame{
				source:    net.HardwareAddr(record[12:18]).String(),
				etherType: binary.BigEndian.Uint16(record),
				payload:   record[linkHeaderLen:],
			})
		}
	}
	return all
}
