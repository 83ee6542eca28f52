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

	"github.com/weftnet/weft/internal/testutil/frametest"
)

// switchPort records when frames pass.
type switchPort struct {
	t       *testing.T
	limit   RateLimit
	running sync.WaitGroup

	mu       sync.Mutex
	own, all []time.Time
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

// start sends the frames of a container's start, and returns how long its probe took. The engine announces the address
// three times, and the container asks for its gateway.
func (p *switchPort) start(network, host int, known bool) time.Duration {
	a := netip.AddrFrom4([4]byte{10, 0, byte(network), byte(host)})
	requested := time.Now()
	frames, wait, first := []frameKind{earlyProbe, earlyProbe, lastProbe}, ProbeInterval, urgentAnnouncement
	if known {
		frames, wait, first = []frameKind{knownProbe}, ProbeInterval/shortWaitDivisor, backgroundAnnouncement
	}
	for _, kind := range frames {
		p.sendInTurn(kind, a, requested)
		time.Sleep(wait)
	}
	p.limit.Starting(a)
	up := time.Now().Add(startDelay / 2)
	p.mu.Lock()
	p.all = append(p.all, up, up, up.Add(time.Second), up.Add(2*time.Second))
	p.mu.Unlock()
	p.running.Go(func() {
		for _, kind := range []frameKind{first, backgroundAnnouncement, backgroundAnnouncement} {
			p.sendInTurn(kind, a, time.Now())
			time.Sleep(time.Second)
		}
	})
	return time.Since(requested)
}

func TestConcurrentNewContainersStayWithinARPInspectionLimit(t *testing.T) {
	for _, networks := range []int{1, 2, 5, 20} {
		t.Run(fmt.Sprint(networks, " networks"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &switchPort{t: t}
				for network := range networks {
					p.running.Go(func() {
						for host := range 60 / networks {
							const twoCalls = 19 * time.Second // the address request and CreateEndpoint
							if took := p.start(network, host, false); took > twoCalls {
								t.Errorf("a probe took %s", took)
							}
						}
					})
				}
				p.running.Wait()
				if own, all := frametest.PeakPerSecond(p.own), frametest.PeakPerSecond(p.all); own > 10 || all > 15 {
					t.Errorf("%d frames of weft's in a second, and %d in all; want at most 10 and 15", own, all)
				}
			})
		})
	}
}

func TestRateLimitDoesNotDelayOneContainer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &switchPort{t: t}
		if took := p.start(0, 1, false); took != 3*ProbeInterval {
			t.Errorf("the probe took %s", took)
		}
		p.running.Wait()
	})
}

func TestKnownContainersDoNotStarveWholeProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &switchPort{t: t}
		p.running.Go(func() {
			for host := range 200 {
				p.start(0, host, true)
			}
		})
		time.Sleep(5 * time.Second)
		if took := p.start(1, 1, false); took > 9*time.Second {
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
