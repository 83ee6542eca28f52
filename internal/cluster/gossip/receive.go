package gossip

import (
	"slices"
	"time"

	"github.com/weftnet/weft/internal/cluster"
)

// receive handles a message.
func (g *Gossip) receive(m message) {
	if m.From == g.id {
		return
	}
	refused := map[subject]bool{} // they are not confirmed: what is wrong, a clock, may be mended
	changed := map[uint32]bool{}  // networks with a change; whether the whole is needed instead
	for _, k := range m.Advertisements {
		about := subject{k.Advertisement.Host, k.Advertisement.VNI}
		if _, twice := changed[about.vni]; k.Base != 0 && (about.host != m.From || twice) {
			continue // no host sends that, and each change costs as much as the whole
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
			p.dirty = true // it may have a network now that it had not
		}
	}
	p := g.peers[m.From]
	if p == nil || len(p.nodes) == 0 {
		// The sender has this host as a member, but is none itself: its news was lost,
		// which happens to one in some hundred pairs when all start at once, or this host
		// stood still for a while. It is sent again.
		g.meet(m.At)
		return
	}
	p.dirty = true
	p.loud = p.loud || m.Loud
	if m.Call {
		p.calls.wanted, p.calls.needed = true, true
		cluster.Wake(g.unanswered)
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
				p.ack(vni, k.Advertisement.Version) // it is of no use here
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
		p.echo = append(p.echo, g.forgotten(m)...)
	}
	if m.Answer != 0 && m.Answer == p.query {
		g.answered(m, p)
	}
	cluster.Wake(g.wake)
}

// forgotten returns the advertisements of a host that it has lost, as its first message
// shows.
func (g *Gossip) forgotten(m message) (list []cluster.Report) {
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

// mostAcks bounds the confirmations in one message; the rest is sent again.
const mostAcks = 4096

func (p *peer) ack(vni uint32, version uint64) {
	if p.acks == nil {
		p.acks = map[uint32]uint64{}
	}
	if len(p.acks) < mostAcks {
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
		// The peer has a version from before this host lost it. The next one must be later.
		_, _ = g.table.Merge(cluster.Report{Advertisement: cluster.Advertisement{Host: g.id, Name: g.name, VNI: a.VNI, Version: a.Version, Gone: true}})
		return // it has not got what comes after
	}
	d := p.delivery(a.VNI)
	d.done, d.tries, d.next = a.Version, 0, time.Time{}
	if a.Version == d.sent.Version {
		d.has = d.sent
	}
}

// answered records the answer to a query; mu is held.
func (g *Gossip) answered(m message, p *peer) {
	for vni, since := range p.vnis {
		if since != 0 {
			p.asked[vni] = since
		}
		for q := range g.questions {
			if q.vni == vni && q.waiting[m.From] {
				q.take(m)
			}
		}
	}
	p.query, p.greeted = 0, true
}
