package cluster

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
)

// wholeEndpoints is how many endpoints are always advertised as a whole: they fit into a packet.
const wholeEndpoints = 20

// errBase is returned for a change of an advertisement that this host does not have, or has with other
// endpoints.
var errBase = errors.New("a change of an advertisement that is not here")

// OtherBase reports whether Merge needs the whole advertisement instead of a change.
func OtherBase(err error) bool { return errors.Is(err, errBase) }

// ReportSince returns a report for a host that has old: only the changes, if they are few of many endpoints.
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
	if !d.known || len(d.gone)+len(d.fresh) > mostChanges {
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

// hasSince reports whether this host has an advertisement already, or a later one; mu is held. A version above
// the limit was accepted by a wrong clock.
func (t *Table) hasSince(p Advertisement) bool {
	h := t.hosts[p.Host]
	return h != nil && h.advertisements[p.VNI].Version >= p.Version && h.advertisements[p.VNI].Version <= Latest(t.Now())
}

// whole returns the advertisement that a report leads to; mu is held.
func (t *Table) whole(k Report) (Advertisement, error) {
	p := k.Advertisement
	if k.Base == 0 {
		return p, nil
	}
	h := t.hosts[p.Host]
	if h == nil || len(p.Endpoints)+len(k.Ended) > mostChanges {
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
	if sum != k.Digest { // two processes of the host may have used one version, or somebody lied
		return p, errBase
	}
	if p.Endpoints = list; k.SamePolicy {
		p.Policy = old.Policy
	}
	return p, nil
}

// digest returns the sum of the digests of endpoints: a change of one endpoint changes it without the others.
func digest(list []Endpoint) (sum uint64) {
	for _, e := range list {
		sum += e.digest()
	}
	return sum
}

// digest returns a part of the SHA-256 of an endpoint.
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
