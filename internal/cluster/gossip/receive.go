package gossip

import (
	"slices"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/supervise"
)

// receive handles a message.
func (g *Gossip) receive(m message) {
	if m.From == g.id {
		return
	}
	m.Advertisements = g.withoutForgotten(m)
	refused := map[subject]bool{} // rejected advertisements get no ack, so that the sender retries until a wrong clock is corrected
	changed := map[uint32]bool{}  // networks with a delta; true if the full advertisement is needed
	for _, k := range m.Advertisements {
		about := subject{k.Advertisement.Host, k.Advertisement.VNI}
		if _, twice := changed[about.vni]; k.Base != 0 && (about.host != m.From || twice) {
			continue // a host sends only deltas of its own advertisements, one per network; others would only waste CPU time
		}
		_, err := g.table.Merge(k)
		if k.Base != 0 {
			changed[about.vni] = cluster.OtherBase(err)
		}
		if err != nil && !cluster.OtherBase(err) {
			refused[about] = true
			g.refuse(m, err)
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, k := range m.Advertisements {
		if p := g.peers[k.Advertisement.Host]; p != nil {
			p.dirty = true // the peer may have joined a network and now need this host's advertisement
		}
	}
	p := g.peers[m.From]
	if p == nil || len(p.nodes) == 0 {
		// The sender has this host as a member, but is not a member here. Either its join was lost, which happens to
		// one pair in a few hundred when all hosts start at once, or this host was suspended for a while. Join it; it
		// retransmits the message. A forgotten host learns from the join that it is out.
		g.queueJoin(m.At)
		return
	}
	g.noteExclusionLocked(p, m)
	p.dirty = true
	p.useStream = p.useStream || m.Loud
	if m.Call {
		p.dial.wanted, p.dial.needed = true, true
		supervise.Wake(g.unanswered)
	}
	if m.Via != "" {
		p.via = m.Via
	}
	for _, k := range m.Advertisements {
		vni := k.Advertisement.VNI
		switch {
		case refused[subject{k.Advertisement.Host, vni}]:
		case k.Advertisement.Host == m.From:
			if changed[vni] {
				p.ack(vni, 0)
			} else if held, ok := g.table.Advertisement(m.From, vni); ok {
				p.ack(vni, held.Version)
			} else {
				p.ack(vni, k.Advertisement.Version) // this host does not have the network
			}
		case k.Advertisement.Host == g.id:
			g.confirm(p, ack{vni, k.Advertisement.Version})
		}
	}
	for _, a := range m.Acks {
		g.confirm(p, a)
	}
	if m.Query != 0 {
		p.answer, p.want = m.Query, m.VNIs
	}
	if m.Hello {
		p.echo = append(p.echo, g.lostAdvertisements(m)...)
	}
	if m.Answer != 0 && m.Answer == p.query {
		g.answered(m, p)
	}
	supervise.Wake(g.wake)
}

// lostAdvertisements returns the advertisements that a host has lost: those for networks that its first query does not
// list.
func (g *Gossip) lostAdvertisements(m message) (list []cluster.Report) {
	for _, advertisement := range g.table.AdvertisementsOf(m.From) {
		if !advertisement.Gone && !slices.Contains(m.VNIs, advertisement.VNI) {
			list = append(list, cluster.Report{Advertisement: advertisement})
		}
	}
	return list
}

// subject identifies an advertisement.
type subject struct {
	host string
	vni  uint32
}

// maxAcks limits the acknowledgments in one message. The peer retransmits what is not acknowledged.
const maxAcks = 4096

func (p *peer) ack(vni uint32, version uint64) {
	if p.acks == nil {
		p.acks = map[uint32]uint64{}
	}
	if len(p.acks) < maxAcks {
		p.acks[vni] = version
	}
}

// confirm records which version of an advertisement a peer has; mu is held.
func (g *Gossip) confirm(p *peer, a ack) {
	mine, ok := g.table.Advertisement(g.id, a.VNI)
	if !ok || mine.Gone && a.Version == mine.Version {
		delete(p.deliveries, a.VNI)
		return
	}
	if a.Version > mine.Version {
		// The peer has a version from before this host lost its state. Make the Table issue a later one.
		_, _ = g.table.Merge(cluster.Report{Advertisement: cluster.Advertisement{Host: g.id, Name: g.name, VNI: a.VNI, Version: a.Version, Gone: true}})
		return // the peer does not have the newly issued version yet
	}
	d := p.delivery(a.VNI)
	d.done, d.tries, d.next = a.Version, 0, time.Time{}
	if a.Version == d.sent.Version {
		d.has = d.sent
	}
}

// answered records a peer's response to a query; mu is held.
func (g *Gossip) answered(m message, p *peer) {
	for vni, since := range p.vnis {
		if since != 0 {
			p.asked[vni] = since
		}
		for q := range g.queries {
			if q.vni == vni && q.waiting[m.From] {
				q.take(m)
			}
		}
	}
	p.query, p.greeted = 0, true
}
