package addresswatch

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/internal/probe"
	"github.com/weftnet/weft/internal/datapath"
)

var (
	address      = netip.MustParseAddr("192.0.2.10")
	containerMAC = datapath.MAC{2, 0x42, 192, 0, 2, 10}
	printerMAC   = datapath.MAC{2, 0x11}
)

// testLAN is a switch whose hosts each run a container with the same addresses.
type testLAN struct {
	now     time.Time
	hosts   []*testHost
	printer bool // whether it answers for the address
	proxy   bool // whether the switch answers in the container's name
}

type testHost struct {
	lan                             *testLAN
	watch                           *Watch
	state                           *State
	mac                             datapath.MAC
	stopped, blocked, muted, silent bool
	cannotMute, listensForAsked     bool
	report                          func(datapath.Claim)
	frames, carrierChanges          int
	rateLimited                     bool // whether announcements get no turn
	others                          []Container
}

func newTestLAN(hosts int) *testLAN {
	l := &testLAN{now: time.Unix(1e9, 0)}
	for i := range hosts {
		h := &testHost{lan: l, mac: datapath.MAC{2, byte(i + 1)}}
		h.startPlugin()
		l.hosts = append(l.hosts, h)
	}
	l.pass(time.Second)
	return l
}

func (h *testHost) startPlugin() {
	log := logrus.New()
	log.Out = io.Discard
	h.state = new(State)
	h.watch = &Watch{
		LAN: h, Known: new(probe.KnownAddresses), Running: h.running, Wake: make(chan struct{}, 1), Log: log,
		Now: func() time.Time { return h.lan.now },
	}
}

func (h *testHost) running() []Container {
	if h.stopped {
		return nil
	}
	own := datapath.Mute{Name: "wfh0", Parent: "eth0", MAC: containerMAC}
	c := Container{State: h.state, Link: "eth0", Addrs: []netip.Prefix{netip.PrefixFrom(address, 24)}, Silent: h.silent, Own: own}
	return append([]Container{c}, h.others...)
}

// pass lets the hosts work for a time.
func (l *testLAN) pass(d time.Duration) {
	for end := l.now.Add(d); l.now.Before(end); l.now = l.now.Add(100 * time.Millisecond) {
		for _, h := range l.hosts {
			h.watch.Step(context.Background())
		}
	}
}

func (h *testHost) hear(c datapath.Claim) {
	c.Link, c.Addr = "eth0", address
	h.report(c)
}

func (h *testHost) WatchOnLAN(_ context.Context, links map[string]datapath.WatchedLink, report func(datapath.Claim)) error {
	h.report, h.listensForAsked = report, len(links["eth0"].Asked) > 0
	return nil
}

func (h *testHost) ProbeOnLAN(_ context.Context, p datapath.Probe) (datapath.MAC, bool, error) {
	h.frames++
	answers := p.Only == printerMAC && h.lan.printer || p.Only == containerMAC && h.lan.proxy
	for _, other := range h.lan.hosts {
		answers = answers || p.Only == containerMAC && other != h && !other.stopped && !other.muted && !other.blocked
	}
	return p.Only, answers && !h.blocked, nil
}

func (h *testHost) AnnounceOnLAN(_ context.Context, x datapath.Announcement) error {
	if h.rateLimited {
		return context.DeadlineExceeded
	}
	h.frames++
	for _, other := range h.lan.hosts {
		if other != h && !h.muted && !h.blocked && !other.blocked {
			other.hear(datapath.Claim{MAC: containerMAC, Host: h.mac, Unchecked: x.Unchecked})
		}
	}
	return nil
}

func (h *testHost) CarrierChanges(string) int { return h.carrierChanges }

func (h *testHost) Mute(context.Context, datapath.Mute) error {
	if h.cannotMute {
		return errors.New("no egress hook")
	}
	h.muted = true
	return nil
}

func (h *testHost) PruneMutes(_ context.Context, keep func(string) bool) error {
	h.muted = h.muted && keep("wfh0")
	return nil
}

// want checks what each host shows.
func (l *testLAN) want(t *testing.T, when string, states ...string) {
	t.Helper()
	for i, h := range l.hosts {
		_, gaveWay, hasCopy := h.state.Copy()
		_, hasDevice := h.watch.Known.Conflict(probe.Key{Link: "eth0", Addr: address})
		got := "well"
		switch {
		case h.stopped:
			got = "stopped"
		case gaveWay:
			got = "gave way"
		case hasCopy:
			got = "twice"
		case hasDevice:
			got = "device"
		}
		if got != states[i] || h.muted != (got == "gave way") {
			t.Errorf("%s: host %d: %s, muted %t; want %s", when, i+1, got, h.muted, states[i])
		}
	}
}

func (h *testHost) getsCarrier() {
	h.state.StartedUnchecked()
	h.state.ReachedLAN()
}

func TestIdleHostSendsNothing(t *testing.T) {
	l := newTestLAN(1)
	l.pass(time.Hour)
	if h := l.hosts[0]; h.frames > 0 || h.listensForAsked || h.watch.Step(t.Context()) != idlePause {
		t.Errorf("%d frames; listens for requests: %t", h.frames, h.listensForAsked)
	}
}

func TestUncheckedCopyGivesWayUntilTheOtherHasGone(t *testing.T) {
	l := newTestLAN(2)
	first, late := l.hosts[0], l.hosts[1]
	late.getsCarrier()
	l.pass(time.Second)
	l.want(t, "at once", "twice", "gave way")
	l.pass(time.Minute)
	l.want(t, "after a minute", "well", "gave way")

	late.startPlugin()
	for range 20 {
		first.stopped = true
		l.pass(8 * time.Second)
		first.stopped = false
		l.pass(19 * time.Second)
	}
	l.want(t, "after restarts of the plugin and the other container", "well", "gave way")
	late.blocked = true
	l.pass(time.Minute)
	l.want(t, "while the switch passes nothing", "well", "well")
	late.blocked = false
	late.hear(datapath.Claim{})
	l.pass(time.Minute)
	l.want(t, "when it passes frames again", "well", "gave way")

	first.stopped = true
	l.pass(30 * time.Second)
	l.want(t, "after the other has stopped", "stopped", "well")
	late.hear(datapath.Claim{})
	l.pass(time.Minute)
	first.stopped = false
	first.state.AnnounceWhenAsked()
	l.pass(time.Minute)
	first.hear(datapath.Claim{})
	l.pass(time.Minute)
	l.want(t, "once it has been checked", "twice", "twice")
}

// After a power cut, both hosts boot before the switch. Nothing tells which copy has the newer data.
func TestNeitherOfTwoUncheckedCopiesGivesWay(t *testing.T) {
	l := newTestLAN(2)
	l.hosts[0].getsCarrier()
	l.hosts[1].getsCarrier()
	l.pass(time.Hour)
	l.want(t, "after an hour", "twice", "twice")
}

func TestUncheckedCopyGivesWayAfterALostAnnouncement(t *testing.T) {
	l := newTestLAN(2)
	l.hosts[0].blocked = true
	l.hosts[1].getsCarrier()
	l.pass(8 * time.Second)
	l.hosts[0].blocked = false
	l.pass(time.Minute)
	l.want(t, "after a minute", "well", "gave way")
}

func TestUncheckedContainerRepeatsOnlyItsLostAnnouncements(t *testing.T) {
	l := newTestLAN(1)
	h := l.hosts[0]
	h.getsCarrier()
	l.pass(time.Hour)
	if h.frames != checkTimes || h.watch.Step(t.Context()) != idlePause {
		t.Errorf("%d frames, or the host is still busy", h.frames)
	}
}

func TestHostThatMustNotAnnounceIgnoresSignatures(t *testing.T) {
	l := newTestLAN(2)
	l.hosts[1].silent = true
	l.pass(time.Second)
	l.hosts[1].getsCarrier()
	l.hosts[0].getsCarrier()
	l.pass(time.Minute)
	l.want(t, "after a minute", "well", "well")
}

func TestMuteEndsWithItsContainer(t *testing.T) {
	l := newTestLAN(2)
	l.hosts[1].getsCarrier()
	l.pass(time.Second)
	l.hosts[1].stopped = true
	l.pass(time.Minute)
	l.want(t, "after the stop", "well", "stopped")
}

func TestCheckedCopiesAreReportedWithFewFrames(t *testing.T) {
	for name, meet := range map[string]func(*testHost){
		"a broadcast of the other": func(h *testHost) { h.hear(datapath.Claim{MAC: containerMAC}) },
		"a client's request":       func(h *testHost) { h.state.AnnounceWhenAsked(); h.hear(datapath.Claim{}) },
		"an old kernel":            func(h *testHost) { h.cannotMute = true; h.getsCarrier() },
	} {
		l := newTestLAN(2)
		meet(l.hosts[1])
		for range 3600 {
			l.pass(time.Second)
			l.want(t, name, "twice", "twice")
		}
		if frames := l.hosts[0].frames + l.hosts[1].frames; frames > 40 {
			t.Errorf("%s: %d frames in an hour", name, frames)
		}
		l.hosts[1].stopped = true
		l.pass(11 * time.Minute)
		l.want(t, name+", after a stop", "well", "stopped")
	}
}

func TestCopyIsFoundAgainAfterACableWasOut(t *testing.T) {
	l := newTestLAN(2)
	unplugged, other := l.hosts[0], l.hosts[1]
	unplugged.carrierChanges += 2
	l.pass(time.Minute)
	if unplugged.frames > 0 {
		t.Errorf("%d frames before a request", unplugged.frames)
	}
	unplugged.hear(datapath.Claim{})
	l.pass(time.Second)
	l.want(t, "after the first request", "twice", "twice")

	unplugged.blocked = true // Neither host loses its carrier.
	l.pass(11 * time.Minute)
	l.want(t, "while the switches are apart", "well", "well")
	unplugged.blocked = false
	other.hear(datapath.Claim{})
	l.pass(time.Second)
	l.want(t, "when they are connected again", "twice", "twice")
}

func TestAnnouncementWithoutATurnIsSentLater(t *testing.T) {
	l := newTestLAN(2)
	h := l.hosts[0]
	h.rateLimited = true
	h.state.AnnounceWhenAsked()
	h.hear(datapath.Claim{})
	l.pass(time.Minute)
	l.want(t, "while the rate limit is used up", "well", "well")
	h.rateLimited = false
	l.pass(time.Second)
	l.want(t, "afterwards", "twice", "twice")
}

func TestAddressThatADeviceHasIsNotAnnounced(t *testing.T) {
	l := newTestLAN(1)
	h := l.hosts[0]
	h.state.AnnounceWhenAsked()
	h.hear(datapath.Claim{MAC: printerMAC})
	h.hear(datapath.Claim{})
	l.pass(time.Second)
	l.want(t, "after the request", "device")
	if h.frames > 0 {
		t.Errorf("%d frames", h.frames)
	}
}

func TestSecondInterfaceOfAContainerIsNoDevice(t *testing.T) {
	l := newTestLAN(1)
	h := l.hosts[0]
	second := datapath.Mute{Name: "wfh1", Parent: "eth0", MAC: datapath.MAC{2, 0x42, 192, 0, 2, 11}}
	h.others = []Container{{State: new(State), Link: "eth0", Addrs: []netip.Prefix{netip.PrefixFrom(address.Next(), 24)}, Own: second}}
	l.pass(time.Second)
	h.hear(datapath.Claim{MAC: second.MAC})
	l.pass(time.Second)
	l.want(t, "after a request from the second interface", "well")
}

func TestOneSignAloneIsNoProofOfACopy(t *testing.T) {
	proxied := newTestLAN(1)
	proxied.proxy = true
	proxied.hosts[0].getsCarrier()
	proxied.pass(time.Minute)
	proxied.want(t, "behind a proxy", "well")

	forged := newTestLAN(1)
	forged.hosts[0].state.StartedUnchecked()
	forged.hosts[0].hear(datapath.Claim{MAC: containerMAC, Host: printerMAC})
	forged.pass(time.Second)
	forged.want(t, "after a forged announcement", "twice")
	forged.pass(time.Minute)
	forged.want(t, "a minute later", "well")
}

func TestReflectedFramesCauseNeitherAlarmNorFrames(t *testing.T) {
	l := newTestLAN(1)
	h := l.hosts[0]
	h.hear(datapath.Claim{MAC: containerMAC, Host: h.mac, Reflected: true})
	h.hear(datapath.Claim{MAC: h.mac, Reflected: true})
	h.hear(datapath.Claim{MAC: containerMAC})
	h.hear(datapath.Claim{MAC: datapath.MAC{0, 0, 0x5e, 0, 1, 51}}) // keepalived with use_vmac
	l.pass(time.Second)
	l.want(t, "at once", "well")
	if h.frames > 0 {
		t.Errorf("%d frames", h.frames)
	}
}

func TestDeviceIsReportedWhileItHasTheAddress(t *testing.T) {
	l := newTestLAN(1)
	h := l.hosts[0]
	l.printer = true
	for range 600 {
		h.hear(datapath.Claim{MAC: printerMAC})
		l.pass(100 * time.Millisecond)
	}
	if h.frames > 0 {
		t.Errorf("a flood has caused %d frames", h.frames)
	}
	l.pass(time.Hour)
	l.want(t, "after a silent hour", "device")
	if h.frames > 12 {
		t.Errorf("%d probes in an hour", h.frames)
	}
	l.printer = false
	l.pass(11 * time.Minute)
	l.want(t, "after the device has left", "well")
}
