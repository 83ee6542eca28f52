package lan

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/frametest"
)

// switchPort records when frames pass.
type switchPort struct {
	t       *testing.T
	limit   RateLimit
	running sync.WaitGroup

	mu               sync.Mutex
	own, all         []time.Time
	announcedAtStart int
}

func (p *switchPort) send() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.own = append(p.own, time.Now())
	p.all = append(p.all, time.Now())
	return nil
}

func (p *switchPort) sendInTurn(kind frameKind, a netip.Addr, requested time.Time) {
	f := &queuedFrame{kind: kind, addr: a, due: requested, send: p.send}
	if err := p.limit.queueFor(a).sendInTurn(p.t.Context(), f); err != nil {
		p.t.Error(err)
	}
}

// start sends the frames of a container's start, and returns how long its probe took. The container asks for its
// gateway, and the engine announces the address three times unless it is silent.
func (p *switchPort) start(network, host int, probe datapath.Probe) time.Duration {
	a := netip.AddrFrom4([4]byte{10, 0, byte(network), byte(host)})
	requested := time.Now()
	p.probe(a, probe, requested)
	first := backgroundAnnouncement
	if p.limit.Starting(a, probe.Start) {
		first = urgentAnnouncement
	}
	up := time.Now().Add(startDelay / 2)
	p.mu.Lock()
	p.all = append(p.all, up)
	if !probe.Start.EngineSilent {
		p.all = append(p.all, up, up.Add(time.Second), up.Add(2*time.Second))
	}
	if first == urgentAnnouncement {
		p.announcedAtStart++
	}
	p.mu.Unlock()
	p.running.Go(func() {
		if probe.Part == datapath.FirstFrame {
			p.probe(a, datapath.Probe{Part: datapath.RemainingFrames}, time.Time{})
		}
		for _, kind := range []frameKind{first, backgroundAnnouncement, backgroundAnnouncement} {
			p.sendInTurn(kind, a, time.Now())
			time.Sleep(time.Second)
		}
	})
	return time.Since(requested)
}

func (p *switchPort) probe(a netip.Addr, probe datapath.Probe, requested time.Time) {
	frames, wait := probeFrames(probe, ProbeInterval)
	for _, kind := range frames {
		f := &queuedFrame{kind: kind, addr: a, due: requested, start: probe.Start, wait: wait, send: p.send}
		if err := p.limit.queueFor(a).sendInTurn(p.t.Context(), f); err != nil {
			p.t.Error(err)
		}
		time.Sleep(wait)
	}
}

var (
	knownAddress = datapath.Probe{Known: true, Start: datapath.Start{Announce: datapath.AnnounceLater}}
	movedAddress = datapath.Probe{Start: datapath.Start{Announce: datapath.AnnounceAtStart}}
	newAddress   = datapath.Probe{Start: datapath.Start{Announce: datapath.AnnounceUnlessBusy}}
	afterReboot  = datapath.Probe{Part: datapath.FirstFrame, Start: datapath.Start{Announce: datapath.AnnounceLater}}
)

func withSilentEngine(p datapath.Probe) datapath.Probe {
	p.Start.EngineSilent = true
	return p
}

func TestConcurrentNewContainersStayWithinARPInspectionLimit(t *testing.T) {
	silent := []datapath.Probe{withSilentEngine(movedAddress), withSilentEngine(newAddress), withSilentEngine(afterReboot)}
	all := append([]datapath.Probe{movedAddress, newAddress, afterReboot}, silent...)
	for name, probes := range map[string][]datapath.Probe{
		"moved": all[:1], "new": all[1:2], "after a reboot": all[2:3],
		"moved, silent engine": silent[:1], "new, silent engine": silent[1:2], "after a reboot, silent engine": silent[2:],
		"mixed": all,
	} {
		for _, networks := range []int{1, 2, 5, 20} {
			t.Run(fmt.Sprintf("%s, %d networks", name, networks), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { startOnNetworks(t, networks, probes) })
			})
		}
	}
}

// startOnNetworks starts 60 containers, on each network one after the other. They take the probes in turn.
func startOnNetworks(t *testing.T, networks int, probes []datapath.Probe) {
	t.Helper()
	p := &switchPort{t: t}
	for network := range networks {
		p.running.Go(func() {
			for host := range 60 / networks {
				const twoCalls = 19 * time.Second // the address request and CreateEndpoint
				if took := p.start(network, host, probes[(network+host)%len(probes)]); took > twoCalls {
					t.Errorf("a probe took %s", took)
				}
			}
		})
	}
	p.running.Wait()
	if own, all := frametest.PeakPerSecond(p.own), frametest.PeakPerSecond(p.all); own > 10 || all > 14 {
		t.Errorf("%d frames of weft's in a second, and %d in all; want at most 10 and 14", own, all)
	}
}

func TestTwentyStartsWaitOnlyForTheFramesThatAreSent(t *testing.T) {
	for name, c := range map[string]struct {
		probe datapath.Probe
		limit time.Duration
	}{
		"new":            {withSilentEngine(newAddress), 6700 * time.Millisecond},
		"after a reboot": {withSilentEngine(afterReboot), 3 * time.Second},
		"known":          {withSilentEngine(knownAddress), 1300 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &switchPort{t: t}
				var took time.Duration
				for host := range 20 {
					took += p.start(0, host, c.probe)
				}
				if took > c.limit {
					t.Errorf("the probes took %s, want at most %s", took, c.limit)
				}
				p.running.Wait()
			})
		})
	}
}

func TestRateLimitDoesNotDelayContainersThatStartInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const containers = 10
		p := &switchPort{t: t}
		for host := range containers {
			if took := p.start(0, host, withSilentEngine(newAddress)); took != 3*ProbeInterval {
				t.Errorf("probe %d took %s", host, took)
			}
			time.Sleep(700 * time.Millisecond)
		}
		p.running.Wait()
		if p.announcedAtStart != containers {
			t.Errorf("%d of %d addresses were announced at the start", p.announcedAtStart, containers)
		}
	})
}

func TestRateLimitDoesNotDelayOneContainer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &switchPort{t: t}
		if took := p.start(0, 1, newAddress); took != 3*ProbeInterval || p.announcedAtStart != 1 {
			t.Errorf("the probe took %s, and %d announcements came at the start", took, p.announcedAtStart)
		}
		p.running.Wait()
	})
}

func TestKnownContainersDoNotStarveWholeProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &switchPort{t: t}
		p.running.Go(func() {
			for host := range 200 {
				p.start(0, host, knownAddress)
			}
		})
		time.Sleep(5 * time.Second)
		if took := p.start(1, 1, newAddress); took > 9*time.Second {
			t.Errorf("the probe took %s", took)
		}
		p.running.Wait()
		if own := frametest.PeakPerSecond(p.own); own != 10 {
			t.Errorf("%d frames of weft's in a second, want 10", own)
		}
	})
}

func TestProbesAndUrgentAnnouncementsGoFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &switchPort{t: t}
		a := netip.MustParseAddr("fd09::2")
		for range ownLimit {
			p.sendInTurn(urgentAnnouncement, a, time.Now())
		}
		var order []frameKind
		for _, kind := range []frameKind{backgroundAnnouncement, earlyProbe, urgentAnnouncement} {
			send := func() error {
				order = append(order, kind)
				return p.send()
			}
			p.running.Go(func() { _ = p.limit.queueFor(a).sendInTurn(t.Context(), &queuedFrame{kind: kind, send: send}) })
			synctest.Wait()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := p.limit.Announce(ctx, netip.MustParseAddr("10.9.0.2"), true, p.send); err != nil {
			t.Errorf("ARP waits for neighbor discovery: %v", err)
		}
		if err := p.limit.Announce(ctx, a, true, p.send); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("an eleventh frame within a second: %v", err)
		}
		p.running.Wait()
		if want := []frameKind{urgentAnnouncement, earlyProbe, backgroundAnnouncement}; !slices.Equal(order, want) {
			t.Errorf("order %v, want %v", order, want)
		}
	})
}
