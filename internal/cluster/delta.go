package cluster

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
)

// An advertisement with up to wholeEndpoints endpoints fits into one packet, so it is sent in full, not as a delta.
const wholeEndpoints = 20

// errBase is returned for a delta whose base version this host lacks, or has with other endpoints.
var errBase = errors.New("delta for an unknown version of an advertisement")

// OtherBase reports whether err means that Merge needs the full advertisement instead of a delta.
func OtherBase(err error) bool { return errors.Is(err, errBase) }

// ReportSince returns the report for a host that has old: a delta if the advertisement is large and little has
// changed, else the full advertisement.
func (o Own) ReportSince(old Advertisement) Report {
	if len(o.Advertisement.Endpoints) > wholeEndpoints || len(o.Advertisement.Policy.Text) > wholePolicy {
		return o.changes(old)
	}
	return Report{Advertisement: o.Advertisement}
}

func (o Own) changes(old Advertisement) Report {
	p := o.Advertisement
	whole := Report{Advertisement: p}
	if old.Version == 0 || old.Gone || p.Gone {
		return whole
	}
	d := differenceOf(old.Endpoints, p.Endpoints)
	if !d.known || len(d.gone)+len(d.fresh) > maxChanges {
		return whole
	}
	k := Report{Advertisement: p, Base: old.Version, Digest: o.digest}
	k.Advertisement.Endpoints = d.fresh
	if p.Policy != (Policy{}) && p.Policy == old.Policy {
		k.SamePolicy, k.Advertisement.Policy = true, Policy{}
	}
	for _, e := range d.gone {
		if _, changed := slices.BinarySearchFunc(d.fresh, e, byMAC); !changed {
			k.Ended = append(k.Ended, e.MAC)
		}
	}
	return k
}

// hasVersion reports whether this host already has p's version or a later one; mu is held. A version above the limit
// does not count: it was accepted while the clock was wrong.
func (t *Table) hasVersion(p Advertisement) bool {
	h := t.hosts[p.Host]
	return h != nil && h.advertisements[p.VNI].Version >= p.Version && h.advertisements[p.VNI].Version <= Latest(t.Now())
}

// applyDelta returns the full advertisement that results from a report; mu is held.
func (t *Table) applyDelta(k Report) (Advertisement, error) {
	p := k.Advertisement
	if k.Base == 0 {
		return p, nil
	}
	h := t.hosts[p.Host]
	if h == nil || len(p.Endpoints)+len(k.Ended) > maxChanges {
		return p, errBase
	}
	old, ok := h.advertisements[p.VNI]
	if !ok || old.Version != k.Base || k.SamePolicy && old.Policy == (Policy{}) {
		return p, errBase
	}
	sum, ok := h.digests[p.VNI]
	if !ok {
		sum = digest(old.Endpoints)
	}
	list := make([]Endpoint, 0, len(old.Endpoints)+len(p.Endpoints))
	for _, e := range old.Endpoints {
		if slices.Contains(k.Ended, e.MAC) {
			sum -= e.digest()
		} else {
			list = append(list, e)
		}
	}
	for _, e := range p.Endpoints {
		i, there := slices.BinarySearchFunc(list, e, byMAC)
		if there {
			sum -= list[i].digest()
			list[i] = e
		} else {
			list = slices.Insert(list, i, e)
		}
		sum += e.digest()
	}
	if sum != k.Digest { // two processes of the host used one version, or the delta is forged
		return p, errBase
	}
	p.Endpoints = list
	if k.SamePolicy {
		p.Policy = old.Policy
	}
	return p, nil
}

// digest returns the sum of the endpoints' digests. A sum can be updated for one endpoint without hashing the others.
func digest(list []Endpoint) (sum uint64) {
	for _, e := range list {
		sum += e.digest()
	}
	return sum
}

// digest returns the first 64 bits of the SHA-256 of an endpoint. It omits Draining. Hosts compare digests, so the
// fields that count must never change.
func (e Endpoint) digest() uint64 {
	b := binary.BigEndian.AppendUint64(append(make([]byte, 0, 128), e.MAC[:]...), e.Timestamp)
	for _, a := range append([]netip.Addr{e.Service, e.Shared, e.Own}, e.Addrs...) {
		at := a.As16()
		b = append(append(b, byte(a.BitLen())), at[:]...)
	}
	if e.Affinity {
		b = append(b, 1)
	}
	for _, p := range e.Ports {
		b = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(append(b, byte(p.Proto)), p.Host), p.To)
	}
	for _, name := range e.Names {
		b = append(append(b, byte(len(name))), name...)
	}
	for _, group := range e.Groups {
		b = append(append(b, 0, byte(len(group))), group...)
	}
	sum := sha256.Sum256(b)
	return binary.BigEndian.Uint64(sum[:])
}
