package gossip

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/supervise"
)

// meta is the metadata that each member publishes through memberlist.
type meta struct {
	Host string `json:"host"`
	Name string `json:"name"`
	// Passes says that the host relays messages. Passes, Changes and Lines are always true, and are sent because a
	// member of another version may require them.
	Passes bool `json:"passes,omitempty"`
	// Changes says that the host accepts deltas.
	Changes bool `json:"changes,omitempty"`
	// Answers marks a host that serves the requests sent with [Gossip.Question].
	Answers bool `json:"answers,omitempty"`
	// Lines says that the host accepts NAT connections, and requests that name their receiver.
	Lines bool `json:"lines,omitempty"`
	// NAT is the translated address of a host behind NAT.
	NAT netip.Addr `json:"nat,omitzero"`
	// Also lists the host's addresses on further underlays.
	Also []netip.Addr `json:"also,omitempty"`
	// Rejoins is how often the host has rejoined after it was forgotten.
	Rejoins uint32 `json:"rejoins,omitempty"`
}

// metaReserve is the number of bytes that the metadata keeps free for the fields NAT and Rejoins.
const metaReserve = 72

// delegate receives the calls of memberlist.
type delegate struct{ *Gossip }

// NodeMeta is part of memberlist.Delegate.
func (g delegate) NodeMeta(limit int) []byte {
	g.mu.Lock()
	defer g.mu.Unlock()
	m := meta{Host: g.id, Name: g.name, Passes: true, Changes: true, Answers: g.answer != nil, Lines: true, NAT: g.nat, Also: g.also, Rejoins: g.rejoins}
	for {
		b, _ := json.Marshal(m) // marshaling meta cannot fail
		if len(b) <= limit || len(m.Also) == 0 {
			return b
		}
		m.Also = m.Also[:len(m.Also)-1] // a long host name leaves no room for all addresses
	}
}

// NotifyMsg is part of memberlist.Delegate.
func (g delegate) NotifyMsg(b []byte) {
	if len(b) > 0 && (b[0] == wireRequest || b[0] == wireTo) {
		g.handleRequest(b)
		return
	}
	m, err := decode(b)
	switch {
	case errors.Is(err, errWire) && g.shouldLog("wire"):
		g.log.Warnf("another host has another release of weft and is not understood: %v", err)
		g.warn(cluster.Warning{
			Peer:   "another release",
			Reason: "another host has a release of weft that is not understood here: " + err.Error(),
			Remedy: "install the same release on all hosts",
		})
	case err != nil:
		g.log.Debugf("gossip: %v", err)
	case m.To != "" && m.To != g.id:
		g.mu.Lock()
		defer g.mu.Unlock()
		g.forward(m, b)
	default:
		g.receive(m)
	}
}

// GetBroadcasts is part of memberlist.Delegate.
func (g delegate) GetBroadcasts(_, _ int) [][]byte { return nil }

// LocalState is part of memberlist.Delegate.
func (g delegate) LocalState(bool) []byte {
	m := message{From: g.id, At: g.bind, Advertisements: g.table.Reports(), Forgotten: g.exclusions()}
	b := m.encode()
	if len(b) > maxState {
		own := func(k cluster.Report) bool { return k.Advertisement.Host != g.id }
		m.Advertisements = slices.DeleteFunc(m.Advertisements, own) // keep only this host's advertisements; other hosts send their own
		b = m.encode()
	}
	return b
}

// MergeRemoteState is part of memberlist.Delegate.
func (g delegate) MergeRemoteState(b []byte, _ bool) { g.NotifyMsg(b) }

// maxNodes limits the memberlist nodes of one host, which has a node for each address that it had recently.
const maxNodes = 8

// NotifyAlive is part of memberlist.AliveDelegate. It rejects invalid members and forgotten hosts. It limits the number
// of members, because memberlist keeps every member that it learns of for a while. Each full exchange lists all members,
// so known ones take the fast path.
func (g delegate) NotifyAlive(n *memberlist.Node) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	host, _, _ := strings.Cut(n.Name, "@")
	known := -1
	p := g.peers[host]
	if p != nil {
		known = slices.IndexFunc(p.nodes, func(o memberlist.Node) bool { return o.Name == n.Name })
	}
	if known >= 0 && bytes.Equal(p.nodes[known].Meta, n.Meta) {
		return nil
	}
	m, ok := parseMeta(n)
	if !ok {
		return errors.New("invalid member name or metadata")
	}
	if g.refusesLocked(m) {
		supervise.Wake(g.wake)
		return errors.New("the host is forgotten")
	}
	if known >= 0 || n.Name == memberName(g.id, g.bind.Addr()) {
		return nil
	}
	members := len(g.duplicates)
	for _, p := range g.peers {
		members += len(p.nodes)
	}
	if members >= cluster.MostHosts || p != nil && len(p.nodes) >= maxNodes {
		return fmt.Errorf("there are %d members already", members)
	}
	return nil
}

// NotifyJoin is part of memberlist.EventDelegate.
func (g delegate) NotifyJoin(n *memberlist.Node) {
	m, ok := parseMeta(n)
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case !ok || g.ended || n.Name == memberName(g.id, g.bind.Addr()):
		return
	case m.Host == g.id:
		g.duplicates[n.Name] = duplicate{addr: n.Addr.String(), name: m.Name, since: time.Now()}
		return
	}
	p := g.peers[m.Host]
	if p == nil {
		p = &peer{deliveries: map[uint32]*delivery{}, came: map[string]time.Time{}, direct: time.Now()}
		g.peers[m.Host] = p
	}
	if len(p.nodes) == 0 {
		p.direct, p.near = time.Now(), time.Time{}
		p.excludesSince = time.Time{}
		p.greeted, p.query, p.asked = false, 0, map[uint32]uint64{}
		for _, d := range p.deliveries {
			d.tries, d.next = 0, time.Time{}
		}
		g.news = append(g.news, fmt.Sprintf("host %s, %s, is heard", m.Name, n.Addr))
	}
	if g.seedSource == FromToken {
		g.retireSeeds(func(*seed) bool { return true })
	}
	g.admitLocked(m.Host)
	p.rejoins = m.Rejoins
	p.nodes = append(p.nodes, *n)
	p.came[n.Name] = time.Now()
	p.name, p.answers, p.nat, p.also, p.dirty = m.Name, m.Answers, m.NAT, m.Also, true
	p.dial.tries, p.dial.next = 0, time.Time{}
	g.dropPasswordWarnings(p.addrs(*n))
	g.conns.opened(n.Name, nil)
	g.table.Heard(m.Host, m.Name)
	supervise.Wake(g.wake)
}

// NotifyUpdate is part of memberlist.EventDelegate.
func (g delegate) NotifyUpdate(n *memberlist.Node) {
	m, ok := parseMeta(n)
	g.mu.Lock()
	defer g.mu.Unlock()
	if p := g.peers[m.Host]; ok && p != nil && !g.ended {
		p.name, p.answers, p.nat, p.also = m.Name, m.Answers, m.NAT, m.Also
		p.rejoins = m.Rejoins
		g.table.Heard(m.Host, m.Name)
	}
}

// NotifyLeave is part of memberlist.EventDelegate. A host becomes unreachable when its last memberlist node has left.
func (g delegate) NotifyLeave(n *memberlist.Node) {
	m, ok := parseMeta(n)
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.duplicates, n.Name)
	p := g.peers[m.Host]
	if !ok || p == nil || g.ended {
		return
	}
	delete(p.came, n.Name)
	g.conns.opened(n.Name, nil) // reset the member's count of dial failures
	p.nodes = slices.DeleteFunc(p.nodes, func(o memberlist.Node) bool { return o.Name == n.Name })
	if len(p.nodes) > 0 {
		p.dirty = true
		return
	}
	p.acks, p.answer, p.want, p.echo, p.useStream, p.via = nil, 0, nil, nil, false, ""
	if p.isDeparting() {
		g.news = append(g.news, fmt.Sprintf("host %s, %s, has left the cluster", m.Name, n.Addr))
		g.drop(m.Host)
	} else {
		g.news = append(g.news, fmt.Sprintf("host %s, %s, is unreachable; its containers may still run", m.Name, n.Addr))
		g.table.Unreachable(m.Host)
	}
	supervise.Wake(g.wake)
	for q := range g.queries {
		q.leave(m.Host)
	}
}

// parseMeta parses and validates a member's metadata.
func parseMeta(n *memberlist.Node) (meta, bool) {
	var m meta
	if json.Unmarshal(n.Meta, &m) != nil || !cluster.IsID(m.Host) || len(m.Name) > cluster.MostName || len(n.Name) > len(m.Host)+64 {
		return meta{}, false
	}
	m.Name, m.NAT = cluster.Sanitize(m.Name), m.NAT.WithZone("") // drop the IPv6 zone, which could be any text
	if len(m.Also) >= cluster.MostUnderlays || slices.ContainsFunc(m.Also, func(a netip.Addr) bool { return !a.IsValid() || a.Zone() != "" }) {
		return meta{}, false
	}
	return m, strings.HasPrefix(n.Name, m.Host+"@")
}
