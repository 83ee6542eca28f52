package ipsec

import (
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// host is a host with a simulated kernel that applies every request.
type host struct {
	t               *testing.T
	self            datapath.PrivateKey
	key             datapath.Key // the host's public key
	inside          netip.Addr
	at              netip.Addr
	keys            *Keys
	advertised      datapath.Key          // the epoch key that the host advertises
	advertisedEpoch *epoch                // the epoch that the advertised key belongs to
	heard           map[datapath.Key]Peer // what other hosts advertise
	states          map[uint32]*state
	out             map[netip.Addr]uint32 // the outbound policies: an SPI for each peer
	made            map[datapath.Secret]bool
	// beforeApply runs after the kernel's state is read and before the plan is applied.
	beforeApply func()
}

type state struct {
	datapath.SAState
	secret datapath.Secret
}

func newHost(t *testing.T, n int, now time.Time) *host {
	t.Helper()
	b := make([]byte, 32)
	_, _ = rand.Read(b)
	self, err := datapath.NewPrivateKey(b)
	if err != nil {
		t.Fatal(err)
	}
	h := &host{
		t: t, self: self, key: self.Public(), inside: self.Public().Addr(), at: netip.AddrFrom4([4]byte{192, 0, 2, byte(n)}), heard: map[datapath.Key]Peer{},
		states: map[uint32]*state{}, out: map[netip.Addr]uint32{}, made: map[datapath.Secret]bool{},
	}
	h.start(now)
	return h
}

// start starts or restarts the host's process.
func (h *host) start(now time.Time) {
	h.keys = New(h.self, now)
	h.advertised = h.keys.Epoch()
}

func (h *host) advertisement() Peer { return Peer{h.key, h.advertised, h.at} }

func (h *host) hear(others ...*host) {
	for _, o := range others {
		h.heard[o.key] = o.advertisement()
	}
}

// plan applies the planned SAs to the simulated kernel.
func (h *host) plan(now time.Time) {
	h.t.Helper()
	var hosts []Peer
	for _, p := range h.heard {
		hosts = append(hosts, p)
	}
	var have []datapath.SAState
	for _, s := range h.states {
		have = append(have, s.SAState)
	}
	wanted := map[uint32]bool{}
	list := h.keys.Plan(h.at, hosts, have, now)
	if h.beforeApply != nil {
		h.beforeApply()
	}
	for _, p := range list {
		for i, a := range append(p.In, p.Out) {
			in := i < len(p.In)
			wanted[a.SPI] = true
			if h.states[a.SPI] != nil || a.Secret == (datapath.Secret{}) {
				continue
			}
			if h.made[a.Secret] {
				h.t.Errorf("%s makes a key twice", h.at)
			}
			h.made[a.Secret] = true
			h.states[a.SPI] = &state{datapath.SAState{Inside: p.Inside, Outside: p.Outside, In: in, SPI: a.SPI, Since: now}, a.Secret}
		}
		h.out[p.Inside] = p.Out.SPI
	}
	for spi := range h.states {
		if !wanted[spi] {
			delete(h.states, spi)
		}
	}
	if latest := h.keys.own[0]; latest != h.advertisedEpoch { // computing a public key is slow
		h.advertised, h.advertisedEpoch = h.keys.Epoch(), latest
	}
}

// sends reports whether a packet from this host reaches another host.
func (h *host) sends(to *host) bool {
	out := h.states[h.out[to.inside]]
	if out == nil || out.In {
		return false
	}
	in := to.states[out.SPI]
	if in == nil || !in.In || in.secret != out.secret || in.Inside != h.inside {
		return false
	}
	out.Packets++
	in.Packets++
	return true
}

// converge exchanges advertisements until the hosts' keys are settled.
func converge(now *time.Time, hosts ...*host) {
	for range 4 {
		for _, h := range hosts {
			for _, o := range hosts {
				if o != h {
					h.hear(o)
				}
			}
			h.plan(*now)
		}
		for _, h := range hosts {
			for _, o := range hosts {
				if o != h {
					h.sends(o)
				}
			}
		}
		*now = now.Add(drainTime)
	}
}

// exchange fails if a packet between any two hosts is lost.
func exchange(t *testing.T, seed uint64, step int, all []*host) {
	t.Helper()
	for _, a := range all {
		for _, b := range all {
			if a != b && !a.sends(b) {
				t.Fatalf("seed %d, step %d: a packet from %s to %s is lost", seed, step, a.at, b.at)
			}
		}
	}
}

// Keys are replaced every hour and when a process starts. No packet is lost, however late other hosts learn of the new
// keys, and old keys are eventually retired.
func TestKeyRotationLosesNoPackets(t *testing.T) {
	t.Parallel()
	for seed := range uint64(5) {
		random, now := mathrand.New(mathrand.NewPCG(seed, 1)), time.Now()
		all := []*host{newHost(t, 1, now), newHost(t, 2, now), newHost(t, 3, now)}
		converge(&now, all...)
		started := now
		for step := range 2000 {
			now = now.Add(time.Duration(random.Int64N(int64(10 * time.Second))))
			a, b := all[random.IntN(3)], all[random.IntN(3)]
			switch random.IntN(10) {
			case 0, 1, 2:
				if a != b {
					a.hear(b)
					a.plan(now)
				}
			case 3, 4:
				a.plan(now)
			case 5:
				if now.Sub(started) < 5*time.Minute {
					break
				}
				a.start(now)
				a.plan(now)
				started = now
				exchange(t, seed, step, all)
				for _, o := range all { // the other hosts learn of the restart within announceTime
					if o != a {
						o.hear(a)
						o.plan(now)
						exchange(t, seed, step, all)
					}
				}
			}
			exchange(t, seed, step, all)
		}
		converge(&now, all...)
		for _, h := range all {
			if len(h.states) != 4 {
				t.Errorf("seed %d: %s has %d states for 2 hosts", seed, h.at, len(h.states))
			}
		}
	}
}

// A deleted SA is recreated with new keys, and no key is ever installed twice.
func TestDeletedSAIsRecreatedWithNewKeys(t *testing.T) {
	t.Parallel()
	for seed := range tiertest.Size[uint64](t, 5, 1) {
		random, now := mathrand.New(mathrand.NewPCG(seed, 2)), time.Now()
		all := []*host{newHost(t, 1, now), newHost(t, 2, now), newHost(t, 3, now)}
		converge(&now, all...)
		for step := range 100 {
			h := all[random.IntN(3)]
			switch random.IntN(4) {
			case 0: // the host reboots
				clear(h.states)
				h.start(now)
			case 1: // the host moves to a random address, possibly one that it had before
				h.at = netip.AddrFrom4([4]byte{192, 0, 2, byte(random.IntN(250) + 1)})
			default:
				for spi := range h.states {
					if random.IntN(2) == 0 {
						delete(h.states, spi)
					}
				}
			}
			if random.IntN(2) == 0 {
				h.plan(now)
			}
			converge(&now, all...)
			exchange(t, seed, step, all)
		}
	}
}

// An SA that is deleted after planning is not recreated with the same key.
func TestSADeletedAfterPlanningNeverReusesItsKey(t *testing.T) {
	now := time.Now()
	a, b := newHost(t, 1, now), newHost(t, 2, now)
	converge(&now, a, b)
	a.beforeApply = func() { clear(a.states) }
	a.plan(now)
	a.beforeApply = nil
	if len(a.states) > 0 {
		t.Errorf("%d states", len(a.states))
	}
	converge(&now, a, b)
	exchange(t, 0, 0, []*host{a, b})
}

// A host that learns of no new epochs, for however long, loses no packet, and the number of SAs stays bounded. The
// other hosts keep replacing their keys.
func TestPeerThatMissesNewKeysLosesNoPackets(t *testing.T) {
	t.Parallel()
	now := time.Now()
	a, b, c := newHost(t, 1, now), newHost(t, 2, now), newHost(t, 3, now)
	all := []*host{a, b, c}
	converge(&now, all...)
	for step := range 5000 { // 5000 steps are about seven hours
		now = now.Add(5 * time.Second)
		a.hear(b, c) // b receives no advertisements
		c.hear(a, b)
		for _, h := range all {
			h.plan(now)
			exchange(t, 0, step, all)
		}
		if len(a.states) > 20 || len(a.keys.own) > 3 {
			t.Fatalf("step %d: %d states, %d epochs", step, len(a.states), len(a.keys.own))
		}
	}
	if a.keys.own[0].pairs[pairKey{c.advertisement(), a.at}] == nil {
		t.Error("a and c do not use their latest keys")
	}
	converge(&now, all...)
	if len(a.states) != 4 {
		t.Errorf("%d states for 2 hosts that hear again", len(a.states))
	}
}

// An SA that the kernel always rejects does not make all hosts replace their keys endlessly.
func TestRekeyingBacksOffWhenKernelRejectsSAs(t *testing.T) {
	now := time.Now()
	a, b := newHost(t, 1, now), newHost(t, 2, now)
	converge(&now, a, b)
	a.beforeApply = func() { clear(a.states) }
	epochs := map[datapath.Key]bool{}
	for range 720 { // 720 steps are one hour
		now = now.Add(5 * time.Second)
		a.plan(now)
		clear(a.states)
		epochs[a.advertised] = true
	}
	if len(epochs) < 5 || len(epochs) > 20 {
		t.Errorf("%d epochs in an hour", len(epochs))
	}
	a.beforeApply = nil
	now = now.Add(maxWait)
	a.plan(now)
	converge(&now, a, b)
	exchange(t, 0, 0, []*host{a, b})
}

// A key that would make every secret the same gets no SA, and does not affect other hosts.
func TestInvalidPeerKeyGetsNoSA(t *testing.T) {
	now := time.Now()
	a, b := newHost(t, 1, now), newHost(t, 2, now)
	converge(&now, a, b)
	epoch := a.advertised
	a.heard[datapath.Key{1}] = Peer{datapath.Key{1}, datapath.Key{}, netip.MustParseAddr("192.0.2.9")}
	now = now.Add(time.Minute)
	a.plan(now)
	if len(a.states) != 2 || a.advertised != epoch || !a.sends(b) {
		t.Errorf("%d states, another epoch: %v", len(a.states), a.advertised != epoch)
	}
}

// Both ends derive the same keys. The keys differ for each direction, address, public key and epoch.
func TestBothEndsDeriveSameUniqueKeys(t *testing.T) {
	now := time.Now()
	a, b, c := newHost(t, 1, now), newHost(t, 2, now), newHost(t, 3, now)
	mine := func(h *host) [2]datapath.PrivateKey { return [2]datapath.PrivateKey{h.self, h.keys.own[0].key} }
	ab, ba := derive(mine(a), a.at, b.advertisement()), derive(mine(b), b.at, a.advertisement())
	if ab.in != ba.out || ab.out != ba.in || ab.in == ab.out {
		t.Error("the two ends have different keys, or the two directions the same")
	}
	seen := map[datapath.Secret]bool{ab.in.Secret: true, ab.out.Secret: true}
	moved, renewed := b.advertisement(), b.advertisement()
	moved.Outside, renewed.Epoch = c.at, c.advertised
	for _, p := range []Peer{moved, renewed, c.advertisement()} {
		x := derive(mine(a), a.at, p)
		for _, s := range []datapath.SA{x.in, x.out} {
			if seen[s.Secret] || s.SPI < 1<<30 || s.SPI >= 1<<31 {
				t.Errorf("SPI %#x, again: %v", s.SPI, seen[s.Secret])
			}
			seen[s.Secret] = true
		}
	}
	if text := fmt.Sprintf("%v %+v %#v %x", ab.in, ab.in, ab.in, ab.in); len(text) > 200 {
		t.Errorf("the key is printed: %s", text)
	}
}
