//go:build e2e

package harness

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/frametest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// ARPFrame is an ARP frame that a machine has sent. Target and Sender are empty for a reply.
type ARPFrame struct {
	At             time.Time
	Target, Sender string
}

const noAddress = "0.0.0.0"

// IsProbe and IsAnnouncement tell the frames of RFC 5227. Docker's announcements for weft's addresses are neither,
// because they have no address.
func (f ARPFrame) IsProbe() bool { return f.Sender == noAddress && f.Target != noAddress }

func (f ARPFrame) IsAnnouncement() bool {
	return f.Sender == f.Target && f.Target != noAddress && f.Target != ""
}

// ARPCapture records the ARP frames that arrive at a machine's switch port, before any filter.
type ARPCapture struct{ output Transcript }

// CaptureARP starts a capture, which ends with the test.
func (l *LAN) CaptureARP(tb testing.TB, m *Machine) *ARPCapture {
	tb.Helper()
	c := &ARPCapture{}
	tcpdump := l.Wire.InNet("tcpdump", "-lntt", "--immediate-mode", "-s", "128", "-Z", "root", "-Q", "in", "-i", "p-"+m.Name, "arp")
	tcpdump.Stdout, tcpdump.Stderr = &c.output, &c.output
	if err := tcpdump.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { KillProcess(tcpdump) })
	waittest.Until(tb, "tcpdump listens", func() bool { return strings.Contains(c.output.String(), "listening on") })
	return c
}

var arpLine = regexp.MustCompile(`(?m)^(\d+\.\d+) ARP, (?:Reply|Request who-has (\S+) .*tell (\S+),)`)

// Since returns the frames from a time on.
func (c *ARPCapture) Since(from time.Time) (frames []ARPFrame) {
	for _, m := range arpLine.FindAllStringSubmatch(c.output.String(), -1) {
		sinceEpoch, _ := time.ParseDuration(m[1] + "s") // The pattern admits only numbers.
		if at := time.Unix(0, 0).Add(sinceEpoch); !at.Before(from) {
			frames = append(frames, ARPFrame{At: at, Target: m[2], Sender: m[3]})
		}
	}
	return frames
}

// PeakARP returns the most frames in any second: of probes and announcements, and of all.
func PeakARP(frames []ARPFrame) (own, all int) {
	var ownTimes, allTimes []time.Time
	for _, f := range frames {
		allTimes = append(allTimes, f.At)
		if f.IsProbe() || f.IsAnnouncement() {
			ownTimes = append(ownTimes, f.At)
		}
	}
	return frametest.PeakPerSecond(ownTimes), frametest.PeakPerSecond(allTimes)
}
