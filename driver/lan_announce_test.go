package driver

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/driver/internal/probe"
	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/datapath"
)

var heldAtShutdown = allocation.ProbeHint{Container: "web", HeldAtShutdown: true, OwnDriver: true}

func TestOnlyMovedAddressIsAnnouncedWhileOtherContainersWait(t *testing.T) {
	web, db := allocation.ProbeHint{Container: "web"}, allocation.ProbeHint{Container: "db"}
	for name, c := range map[string]struct {
		earlier        *allocation.ProbeHint
		pause          time.Duration
		restart, swarm bool
		hint           allocation.ProbeHint
		atOnce         bool
	}{
		"new address":                    {hint: web},
		"chosen by the user":             {hint: allocation.ProbeHint{Fixed: true}, atOnce: true},
		"task of a swarm":                {hint: web, swarm: true, atOnce: true},
		"from another container":         {earlier: &db, pause: 4 * time.Minute, hint: web, atOnce: true},
		"from one of an earlier process": {earlier: &db, restart: true, hint: web, atOnce: true},
		"from one that stopped long ago": {earlier: &db, pause: 5 * time.Minute, hint: web},
	} {
		t.Run(name, func(t *testing.T) {
			network := net1
			if c.swarm {
				network = "abcdefghijklmnopqrstuvwxy"
			}
			p := newProbeRig(t, network)
			if c.earlier != nil {
				p.startContainer(t, *c.earlier)
				if c.restart {
					p.restart()
				}
				p.stopContainer()
				p.clock.pass(c.pause)
			}
			p.busy = true
			sent := p.startContainer(t, c.hint)
			if sent.Known || sent.Part != datapath.WholeProbe {
				t.Errorf("not a whole probe: %+v", sent)
			}
			if sent.Start != p.start {
				t.Errorf("the probe has kept room for %+v, but the start is %+v", sent.Start, p.start)
			}
			if (p.urgent > 0) != c.atOnce {
				t.Errorf("%d announcements at Join; want one: %t", p.urgent, c.atOnce)
			}
		})
	}
}

func TestRateLimitCountsEnginesAnnouncementsUnlessTheyAreOff(t *testing.T) {
	for count, silent := range map[string]bool{"0": true, "00": true, "1": false, "3": false} {
		p := newProbeRig(t, net1)
		p.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
		options := `{"mode":"macvlan","parent":"eth0","com.docker.network.advertise_addr_nmsgs":"` + count + `"}`
		p.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", options))
		p.restart()
		sent := p.startContainer(t, allocation.ProbeHint{})
		if sent.Start.EngineSilent != silent || p.start.EngineSilent != silent {
			t.Errorf("with %s announcements, the probe expects %+v and Join %+v", count, sent.Start, p.start)
		}
	}
}

// sendAnnouncements does the work of Announce for the endpoint that has just joined.
func (p *probeRig) sendAnnouncements(t *testing.T) {
	t.Helper()
	x := <-p.d.announcements
	synctest.Test(t, func(t *testing.T) { p.d.announceOnLAN(t.Context(), x) })
}

func TestSplitProbeIsFinishedBeforeAnyAnnouncement(t *testing.T) {
	p := newProbeRig(t, net1)
	if sent := p.startContainer(t, heldAtShutdown); sent.Part != datapath.FirstFrame || p.announced > 0 {
		t.Fatalf("before the start: %+v, and %d announcements", sent, p.announced)
	}
	p.sendAnnouncements(t)
	if len(p.probes) != 2 || p.probes[1].Part != datapath.RemainingFrames || p.announced != announceTimes-1 { // The last waits for a request.
		t.Errorf("probes %+v, and %d announcements", p.probes, p.announced)
	}
}

func TestReplyToRestOfSplitProbeIsConflictAndWithholdsAnnouncements(t *testing.T) {
	p := newProbeRig(t, net1)
	p.startContainer(t, heldAtShutdown)
	device := datapath.MAC{2, 0x11}
	p.host.holders[probedAddress.Addr()] = device
	p.sendAnnouncements(t)
	if conflicts := p.d.statusFromMemory().Endpoints[0].Conflicts; len(conflicts) != 1 || conflicts[0].MAC != device {
		t.Errorf("conflicts %v, want one with %s", conflicts, device)
	}
	if p.announced > 0 {
		t.Errorf("%d announcements of a device's address", p.announced)
	}
	other := probe.Key{Link: "eth0", Addr: probedAddress.Addr().Next()}
	if plan := p.d.known.Plan(other, heldAtShutdown, 0, p.d.now()); plan.Part != datapath.WholeProbe {
		t.Errorf("another address on that LAN gets %+v, want a whole probe", plan)
	}
}

func TestLateReplyToRestOfSplitProbeEndsAnnouncements(t *testing.T) {
	p := newProbeRig(t, net1)
	p.startContainer(t, heldAtShutdown)
	x := <-p.d.announcements
	synctest.Test(t, func(t *testing.T) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			p.d.announceOnLAN(t.Context(), x)
		}()
		time.Sleep(announceInterval / 2)
		synctest.Wait()
		p.probes[1].LateReply(datapath.MAC{2, 0x11})
		<-done
	})
	if conflicts := p.d.statusFromMemory().Endpoints[0].Conflicts; len(conflicts) != 1 || p.announced != 1 {
		t.Errorf("conflicts %v and %d announcements, want one of each", conflicts, p.announced)
	}
}

func TestUnfinishedSplitProbeIsRepeatedWhole(t *testing.T) {
	p := newProbeRig(t, net1)
	p.startContainer(t, heldAtShutdown)
	p.congested = true
	p.sendAnnouncements(t)
	p.congested = false
	p.d.reprobeAll(t.Context())
	if last := p.probes[len(p.probes)-1]; last.Addr != probedAddress.Addr() || last.Part != datapath.WholeProbe {
		t.Errorf("the last probe is %+v", last)
	}
}

func TestTaskOfSwarmAndContainerOfOtherDriverGetNoSplitProbe(t *testing.T) {
	p := newProbeRig(t, "abcdefghijklmnopqrstuvwxy")
	if sent := p.startContainer(t, heldAtShutdown); sent.Part != datapath.WholeProbe {
		t.Errorf("a task: probe %+v", sent)
	}
	p = newProbeRig(t, net1)
	if sent := p.startContainer(t, allocation.ProbeHint{Container: "web", HeldAtShutdown: true}); sent.Part != datapath.WholeProbe {
		t.Errorf("a request that may be another driver's: probe %+v", sent)
	}
}
