package driver

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/internal/probe"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/datapath"
)

// probeRig starts containers with one address on a LAN, and records their probes and the announcements during Join.
type probeRig struct {
	*rig
	network        string
	container      string
	congested      bool // whether probes never get their turn
	busy           bool // whether other containers wait for their probes
	probes         []datapath.Probe
	start          datapath.Start
	urgent         int
	announced      int
	carrierChanges int
}

var probedAddress = netip.MustParsePrefix("10.1.0.2/24")

func newProbeRig(t *testing.T, network string) *probeRig {
	t.Helper()
	p := &probeRig{network: network}
	p.rig = newRigWith(t, func(c *testConfig) {
		c.PacedLAN = p
		c.RequestedBy = func(string, netip.Prefix, netip.Addr) string { return p.container }
	})
	p.must("CreateNetwork", createNetwork(network, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0"}`))
	return p
}

func (p *probeRig) ProbeOnLAN(ctx context.Context, probe datapath.Probe) (datapath.MAC, bool, error) {
	p.probes = append(p.probes, probe)
	if p.congested {
		<-ctx.Done()
		return datapath.MAC{}, false, ctx.Err()
	}
	return p.host.Probe(ctx, probe.Link, probe.Addr)
}

func (p *probeRig) StartingOnLAN(_ netip.Addr, s datapath.Start) bool {
	p.start = s
	return s.Announce == datapath.AnnounceAtStart || s.Announce == datapath.AnnounceUnlessBusy && !p.busy
}

func (p *probeRig) AnnounceOnLAN(_ context.Context, x datapath.Announcement) error {
	p.announced++
	if x.Urgent && x.Macvlan != "" {
		p.urgent++
	}
	return nil
}

func (p *probeRig) CarrierChanges(string) int { return p.carrierChanges }

func (p *probeRig) request(ctx context.Context, hint allocation.ProbeHint) error {
	p.container, p.probes, p.urgent = hint.Container, nil, 0
	return p.d.CheckFree(allocation.WithProbeHint(ctx, hint), "", probedAddress.Masked(), probedAddress.Addr())
}

// startContainer returns the one probe of a start.
func (p *probeRig) startContainer(t *testing.T, hint allocation.ProbeHint) datapath.Probe {
	t.Helper()
	if err := p.request(t.Context(), hint); err != nil {
		t.Fatal(err)
	}
	p.must("CreateEndpoint", createEndpoint(p.network, ep1, probedAddress.String(), ""))
	p.must("Join", joinBody(p.network, ep1))
	if len(p.probes) != 1 {
		t.Fatalf("%d probes, want one", len(p.probes))
	}
	return p.probes[0]
}

func (p *probeRig) stopContainer() {
	p.must("Leave", ids(p.network, ep1))
	p.must("DeleteEndpoint", ids(p.network, ep1))
}

func TestOnlyKnownAddressGetsShortProbe(t *testing.T) {
	web := allocation.ProbeHint{Container: "web"}
	confirmed := allocation.ProbeHint{Container: "web", LeaseConfirmed: true}
	for name, c := range map[string]struct {
		first, second         allocation.ProbeHint
		pause                 time.Duration
		swarm, restart, known bool
		withoutLeave          bool
		carrierChanges        int
	}{
		"same name":             {first: web, second: web, pause: 4 * time.Minute, known: true},
		"after five minutes":    {first: web, second: web, pause: 5 * time.Minute},
		"another name":          {first: web, second: allocation.ProbeHint{Container: "db"}},
		"cable was pulled":      {first: web, second: web, carrierChanges: 2},
		"no names":              {},
		"plugin restarted":      {first: web, second: web, restart: true},
		"deleted without Leave": {first: web, second: web, withoutLeave: true},
		"confirmed lease":       {first: web, second: confirmed, pause: time.Hour, restart: true, known: true},
		"swarm":                 {first: web, second: confirmed, swarm: true},
	} {
		t.Run(name, func(t *testing.T) {
			network := net1
			if c.swarm {
				network = "abcdefghijklmnopqrstuvwxy"
			}
			p := newProbeRig(t, network)
			if p.startContainer(t, c.first).Known {
				t.Error("a new address is known")
			}
			p.clock.pass(time.Hour)
			p.carrierChanges = c.carrierChanges
			if !c.withoutLeave {
				p.must("Leave", ids(network, ep1))
			}
			p.must("DeleteEndpoint", ids(network, ep1))
			p.clock.pass(c.pause)
			if c.restart {
				p.restart()
			}
			mayHaveMoved := !c.known || c.restart
			if got := p.startContainer(t, c.second).Known; got != c.known || (p.urgent > 0) != mayHaveMoved {
				t.Errorf("known: %t, with %d urgent announcements; want known: %t", got, p.urgent, c.known)
			}
		})
	}
}

func TestLateReplyIsConflictUntilWholeProbePasses(t *testing.T) {
	p := newProbeRig(t, net1)
	hint := allocation.ProbeHint{Container: "web", LeaseConfirmed: true}
	endpoint := func() status.Endpoint { return p.d.statusFromMemory().Endpoints[0] }
	device := datapath.MAC{2, 0x11}
	probe := p.startContainer(t, hint)
	probe.LateReply(endpoint().MAC)
	probe.LateReply(device)
	if got, want := endpoint().Conflicts, []status.Conflict{{Address: probe.Addr, MAC: device}}; !slices.Equal(got, want) {
		t.Errorf("conflicts %v, want %v", got, want)
	}
	p.stopContainer()
	if p.startContainer(t, hint).Known {
		t.Error("the address is known after a conflict")
	}
	if got := endpoint().Conflicts; got != nil {
		t.Errorf("conflicts after a whole probe: %v", got)
	}
}

func TestUnfinishedProbeEndsEarlierConflict(t *testing.T) {
	var table probe.KnownAddresses
	key := probe.Key{Link: "eth0", Addr: probedAddress.Addr()}
	table.LateReply(key, datapath.MAC{2, 0x11}, time.Now())
	table.Failed(key, time.Now())
	if _, found := table.Conflict(key); found || !table.Unfinished(key) {
		t.Error("the next container inherits the conflict, and gets no second probe")
	}
}

func TestFailedProbeIsRememberedAfterCardIsRenamed(t *testing.T) {
	var table probe.KnownAddresses
	now := time.Now()
	confirmed := allocation.ProbeHint{LeaseConfirmed: true}
	table.Failed(probe.Key{Link: "eth0", Addr: probedAddress.Addr()}, now)
	renamed := probe.Key{Link: "enp1s0", Addr: probedAddress.Addr()}
	if table.Plan(renamed, confirmed, 0, now).Known {
		t.Error("a short probe is enough for an address at which a device was found")
	}
	now = now.Add(time.Second)
	table.Passed(renamed, probe.Plan{}, now)
	if !table.Plan(renamed, confirmed, 0, now).Known {
		t.Error("the address needs a whole probe, although it has passed one since")
	}
}

// nearDeadline is a call that has used up nearly all of its time, and stays so.
type nearDeadline struct{ context.Context }

func (nearDeadline) Deadline() (time.Time, bool) { return time.Now().Add(deferMargin), true }

func TestProbeWithoutTimeIsRefusedOrDeferredButNeverSkipped(t *testing.T) {
	p := newProbeRig(t, net1)
	p.congested = true
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if err := p.request(ctx, allocation.ProbeHint{}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a request that may be another driver's: %v", err)
	}
	if err := p.request(nearDeadline{t.Context()}, allocation.ProbeHint{OwnDriver: true, LeaseConfirmed: true}); err != nil {
		t.Fatal(err)
	}
	if p.probes[0].Known {
		t.Error("the address is known, although its first probe was not finished")
	}
	p.congested = false
	deferred := time.Now()
	p.host.holders[probedAddress.Addr()] = datapath.MAC{2, 0x11}
	p.refused("CreateEndpoint", createEndpoint(net1, ep1, probedAddress.String(), ""), "used on the LAN")
	if p.probes[1].Due.After(deferred.Add(deferMargin)) {
		t.Error("the deferred probe has lost its place in the queue")
	}
}

func TestAddressAtItsDerivedMACBelongsToContainerOnAnotherHost(t *testing.T) {
	p := newProbeRig(t, net1)
	p.host.holders[probedAddress.Addr()] = datapath.MAC{0x02, 0x42, 10, 1, 0, 2}
	p.refused("CreateEndpoint", createEndpoint(net1, ep1, probedAddress.String(), ""), "a container on another host")
}
