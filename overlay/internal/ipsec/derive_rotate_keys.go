package ipsec

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

const (
	// Lifetime is how long an epoch, that is one ephemeral key, lasts.
	Lifetime = time.Hour
	// minLifetime is how long an epoch lasts if an SA is missing. The time doubles up to maxWait while SAs keep going
	// missing: the kernel may reject an SA permanently, and every new epoch costs all hosts work.
	minLifetime = 10 * time.Second
	maxWait     = 5 * time.Minute
	// announceTime is how long an idle host may need to learn of a new epoch.
	announceTime = 30 * time.Second
	// drainTime is how long packets with the previous keys may still be in flight.
	drainTime = 10 * time.Second
	// maxEpochs limits the old epochs that are kept for hosts that do not learn of newer ones.
	maxEpochs = 8
	// maxPairs limits the SA pairs that other hosts can make this host track in one epoch.
	maxPairs = 1 << 14
)

// Peer is what another host advertises for IPsec.
type Peer struct {
	Key, Epoch datapath.Key
	Outside    netip.Addr // the host's address on the underlay
}

// Keys holds this host's IPsec keys and the SAs derived from them.
type Keys struct {
	Lifetime time.Duration // how long an epoch lasts

	self  datapath.PrivateKey
	own   []*epoch // the latest epoch, the previous epoch, and older epochs that peers still need
	peers map[datapath.Key]*peer
	// last holds the SPIs of the previous plan. lost is set if the kernel later lacked one of them.
	last map[uint32]bool
	lost bool
	wait time.Duration // how long an epoch lasts after the kernel has lost an SA
	// old holds the SPIs of the previous process's SAs. It is nil before the first plan.
	old map[uint32]bool
}

// epoch is one ephemeral key of this host.
type epoch struct {
	key   datapath.PrivateKey
	since time.Time
	pairs map[pairKey]*pair
	known bool // whether this epoch is the latest one that some peer has sent packets with
}

// pairKey holds the inputs of an SA pair other than this host's keys: the peer and the local address.
type pairKey struct {
	Peer
	here netip.Addr
}

// pair holds the inbound and outbound SA between an epoch of this host and an epoch of a peer.
type pair struct {
	in, out         datapath.SA
	madeIn, madeOut bool
	retired         bool // newer SAs have replaced this pair
}

// peer is what this host knows about another host.
type peer struct {
	epochs  []datapath.Key // the peer's latest epoch, then its previous epoch
	arrived time.Time      // when the first packet with the latest keys of both hosts was seen
}

// New returns keys with a new epoch.
func New(self datapath.PrivateKey, now time.Time) *Keys {
	k := &Keys{Lifetime: Lifetime, wait: minLifetime, self: self, peers: map[datapath.Key]*peer{}}
	k.begin(now)
	return k
}

// Epoch returns the current ephemeral public key. Advertise the key only after the kernel has the SAs that Plan
// returned for it.
func (k *Keys) Epoch() datapath.Key { return k.own[0].key.Public() }

func (k *Keys) begin(now time.Time) {
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // rand.Read never fails
	key, err := datapath.NewPrivateKey(secret)
	if err != nil {
		panic(err) // NewPrivateKey only fails if the secret does not have 32 bytes
	}
	k.lost = false
	own := []*epoch{{key: key, since: now, pairs: map[pairKey]*pair{}}}
	for i, e := range k.own {
		if len(own) < maxEpochs && (i == 0 || e.known) {
			own = append(own, e)
		}
	}
	k.own = own
}

// Plan returns the SAs to and from other hosts. here is this host's address on the underlay.
func (k *Keys) Plan(here netip.Addr, hosts []Peer, have []datapath.SAState, now time.Time) (list []datapath.IPsecPeer) {
	there := map[netip.Addr]map[uint32]datapath.SAState{}
	for _, s := range have {
		if there[s.Inside] == nil {
			there[s.Inside] = map[uint32]datapath.SAState{}
		}
		there[s.Inside][s.SPI] = s
		delete(k.last, s.SPI)
	}
	if k.old == nil {
		k.old = map[uint32]bool{}
		for _, s := range have {
			k.old[s.SPI] = true
		}
	}
	k.lost = k.lost || len(k.last) > 0
	age, full := now.Sub(k.own[0].since), len(k.own[0].pairs) >= maxPairs
	if age >= k.Lifetime || full && age >= minLifetime || k.lost && age >= k.wait {
		k.wait = min(2*k.wait, maxWait)
		if !k.lost || age >= 2*k.wait {
			k.wait = minLifetime
		}
		k.begin(now)
	}
	for _, e := range k.own {
		e.known = false
	}
	for known := range k.peers {
		if !slices.ContainsFunc(hosts, func(h Peer) bool { return h.Key == known }) {
			delete(k.peers, known)
		}
	}
	k.last = map[uint32]bool{}
	for _, h := range hosts {
		w := k.planPeer(here, h, there[h.Key.Addr()], now)
		list = append(list, w)
		for _, a := range append(w.In, w.Out) {
			k.last[a.SPI] = true
		}
	}
	delete(k.last, 0) // SPI 0 means that there is no SA
	return list
}

// planPeer returns the SAs to and from one host.
func (k *Keys) planPeer(here netip.Addr, h Peer, have map[uint32]datapath.SAState, now time.Time) (w datapath.IPsecPeer) {
	w = datapath.IPsecPeer{Inside: h.Key.Addr(), Outside: h.Outside}
	p := k.peers[h.Key]
	if p == nil {
		p = &peer{}
		k.peers[h.Key] = p
	}
	if len(p.epochs) == 0 || p.epochs[0] != h.Epoch {
		p.epochs = append([]datapath.Key{h.Epoch}, p.epochs[:min(1, len(p.epochs))]...)
	}
	latest := k.own[0].pairWith(k.self, h, here)
	if latest == nil { // the other host's key is invalid, or there are too many pairs
		return w
	}
	if have[latest.in.SPI].Packets == 0 {
		p.arrived = time.Time{}
	} else if p.arrived.IsZero() {
		p.arrived = now
	}
	settled := !p.arrived.IsZero() && now.Sub(p.arrived) >= drainTime
	var known *pair // the SA pair of the latest epoch that the other host has sent packets with
	for _, e := range k.own {
		for _, epoch := range p.epochs {
			x := e.pairWith(k.self, Peer{h.Key, epoch, h.Outside}, here)
			if x == nil || x.retired {
				continue
			}
			if settled && x != latest {
				x.retired = true
				continue
			}
			s, ok := have[x.in.SPI]
			if s.Packets > 0 && known == nil {
				known, e.known = e.pairWith(k.self, h, here), true
			}
			if !ok && x.madeIn { // do not recreate a missing SA, which would reset its replay window
				continue
			}
			w.In = append(w.In, keyOnce(x.in, &x.madeIn))
		}
	}
	for spi, s := range have {
		if s.In && !settled && k.old[spi] && !slices.ContainsFunc(w.In, func(a datapath.SA) bool { return a.SPI == spi }) {
			w.In = append(w.In, datapath.SA{SPI: spi})
		}
		if !s.In && known == nil && len(p.epochs) == 1 && s.Outside == h.Outside && now.Sub(k.own[0].since) < announceTime {
			w.Out = datapath.SA{SPI: spi}
		}
	}
	for _, x := range []*pair{known, latest} {
		if x == nil || w.Out.SPI != 0 {
			continue
		}
		if _, ok := have[x.out.SPI]; !ok && x.madeOut {
			continue
		}
		w.Out = keyOnce(x.out, &x.madeOut)
	}
	return w
}

// keyOnce returns the SA with its key the first time, and afterwards only its SPI, which means "keep it". So an SA that
// is deleted before the plan reaches the kernel is never created again with the same key.
func keyOnce(a datapath.SA, made *bool) datapath.SA {
	if *made {
		return datapath.SA{SPI: a.SPI}
	}
	*made = true
	return a
}

// pairWith returns the SAs between this epoch and a peer's epoch. It returns nil if the peer's key is invalid or there
// are too many pairs.
func (e *epoch) pairWith(self datapath.PrivateKey, h Peer, here netip.Addr) *pair {
	at := pairKey{h, here}
	if x, ok := e.pairs[at]; ok || len(e.pairs) >= maxPairs {
		return x
	}
	x := derive([2]datapath.PrivateKey{self, e.key}, here, h)
	e.pairs[at] = x
	return x
}

// derive computes an SA pair from the four Diffie-Hellman secrets between the static and ephemeral keys of two hosts,
// like the KK handshake of the Noise framework. Only the owners of the static keys know the result, and nobody can
// recompute it after the epochs end. The addresses are part of the input, so a host that moves gets new keys.
func derive(mine [2]datapath.PrivateKey, here netip.Addr, h Peer) *pair {
	ours, theirs := [2]datapath.Key{mine[0].Public(), mine[1].Public()}, [2]datapath.Key{h.Key, h.Epoch}
	first := bytes.Compare(ours[0][:], theirs[0][:]) < 0
	var secrets []byte
	for i := range 4 {
		a, b := i/2, i%2
		if !first {
			a, b = b, a
		}
		s, err := mine[a].Shared(theirs[b])
		if err != nil {
			return nil
		}
		secrets = append(secrets, s...)
	}
	return &pair{in: association(secrets, theirs, h.Outside, ours, here), out: association(secrets, ours, here, theirs, h.Outside)}
}

// association derives the SA of one direction.
func association(secrets []byte, from [2]datapath.Key, source netip.Addr, to [2]datapath.Key, destination netip.Addr) (a datapath.SA) {
	s, d := source.As16(), destination.As16()
	info := slices.Concat([]byte("weft ipsec 1"), from[0][:], from[1][:], s[:], to[0][:], to[1][:], d[:])
	b, err := hkdf.Key(sha256.New, secrets, nil, string(info), len(a.Secret.Bytes)+4)
	if err != nil {
		panic(err) // hkdf.Key only fails if the requested key is too long
	}
	copy(a.Secret.Bytes[:], b)
	// Keep the SPI between 2^30 and 2^31. IKE daemons choose higher SPIs, and those below 256 are reserved (RFC 4303,
	// 2.1).
	a.SPI = binary.BigEndian.Uint32(b[len(a.Secret.Bytes):])>>2 | 1<<30
	return a
}
