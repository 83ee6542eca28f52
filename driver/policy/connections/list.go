package connections

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/clock"
)

const (
	// maxPerShare limits the entries of one share, and maxEntries those of a network. An entry takes about 500 bytes.
	maxPerShare, maxEntries = 256, 8192
	// maxLimited limits the clients, and the servers, of which a list says that it is incomplete.
	maxLimited = 64
)

// List has the connections of one network. The zero value is an empty list.
//
// It is divided into shares, so that a scan or a flood displaces only its own entries. A container has one share for
// each zone of its servers. The outside clients of a container have one for each of their zones.
type List struct {
	shares                         map[share]map[entryKey]*Connection
	size                           int
	limitedClients, limitedServers map[endKey]End
}

// endKey identifies an End. A recreated container keeps its entries if it keeps its name, address and groups.
type endKey struct {
	kind               Kind
	address            netip.Addr
	name, groups, host string
}

func (e End) key() endKey {
	return endKey{kind: e.Kind, address: e.Address, name: cmp.Or(e.Name, e.Endpoint), groups: strings.Join(e.Groups, ","), host: e.Host}
}

// owner is key without the address of a local container, which may send from any number of addresses.
func (e End) owner() endKey {
	k := e.key()
	if e.isLocal() {
		k.address = netip.Addr{}
	}
	return k
}

type entryKey struct {
	from, to endKey
	protocol Protocol
	port     uint16
	allowed  bool
}

type share struct {
	owner    endKey
	zone     string // the zone of the other ends
	asServer bool
}

func shareOf(c Connection) share {
	if c.From.Kind == Outside && c.From.Endpoint == "" || c.From.Kind == Unknown {
		return share{owner: c.To.owner(), zone: c.From.Zone(), asServer: true}
	}
	return share{owner: c.From.owner(), zone: c.To.Zone()}
}

// Add adds a connection with its count and verdict, as of now.
func (l *List) Add(c Connection, now time.Time) {
	s, key := shareOf(c), entryKey{c.From.key(), c.To.key(), c.Protocol, c.Port, c.Allowed}
	c.First, c.Last = now, now
	if old := l.shares[s][key]; old != nil {
		c.First, c.Count, c.Established = old.First, old.Count+c.Count, old.Established || c.Established
		*old = c
		return
	}
	switch {
	case len(l.shares[s]) >= maxPerShare:
		l.evict(s)
	case l.size >= maxEntries:
		l.evict(l.largestShare())
	}
	if l.shares == nil {
		l.shares = map[share]map[entryKey]*Connection{}
	}
	if l.shares[s] == nil {
		l.shares[s] = map[entryKey]*Connection{}
	}
	l.shares[s][key] = &c
	l.size++
}

// largestShare returns the share with the most entries, and among those the one with the oldest entry.
func (l *List) largestShare() share {
	return slices.MaxFunc(slices.Collect(maps.Keys(l.shares)), func(a, b share) int {
		if bySize := cmp.Compare(len(l.shares[a]), len(l.shares[b])); bySize != 0 {
			return bySize
		}
		return l.shares[b][l.leastUseful(b)].Last.Compare(l.shares[a][l.leastUseful(a)].Last)
	})
}

// leastUseful returns the oldest entry of a share. Established connections go last, because a scan has few of them.
func (l *List) leastUseful(s share) (key entryKey) {
	var least *Connection
	for k, c := range l.shares[s] {
		if least == nil || least.Established && !c.Established || least.Established == c.Established && c.Last.Before(least.Last) {
			key, least = k, c
		}
	}
	return key
}

func (l *List) evict(s share) {
	key := l.leastUseful(s)
	if c := l.shares[s][key]; s.asServer {
		l.NoteLimitedServer(c.To)
	} else {
		l.NoteLimitedClient(c.From)
	}
	delete(l.shares[s], key)
	l.size--
	if len(l.shares[s]) == 0 {
		delete(l.shares, s)
	}
}

// NoteLimitedClient notes that some connections of a client are missing. It ignores a client that is not in the list.
func (l *List) NoteLimitedClient(e End) {
	if _, known := l.limitedClients[e.owner()]; known || len(l.limitedClients) >= maxLimited || !l.hasClient(e) {
		return
	}
	if l.limitedClients == nil {
		l.limitedClients = map[endKey]End{}
	}
	l.limitedClients[e.owner()] = e
}

// NoteLimitedServer notes that some clients of a server are missing.
func (l *List) NoteLimitedServer(e End) {
	if l.limitedServers == nil {
		l.limitedServers = map[endKey]End{}
	}
	if len(l.limitedServers) < maxLimited {
		l.limitedServers[e.owner()] = e
	}
}

func (l *List) hasClient(e End) bool {
	wanted := e.owner()
	for s, entries := range l.shares {
		if !s.asServer {
			if s.owner == wanted {
				return true
			}
			continue
		}
		for key := range entries {
			if key.from == wanted {
				return true
			}
		}
	}
	return false
}

// Fill copies the list into a Network, sorted by client, server and port.
func (l *List) Fill(n *Network, now time.Time) {
	n.Connections = make([]Connection, 0, l.size)
	for _, entries := range l.shares {
		for _, entry := range entries {
			c := *entry
			c.First, c.Last = clock.Date(c.First, now), clock.Date(c.Last, now)
			n.Connections = append(n.Connections, c)
		}
	}
	slices.SortFunc(n.Connections, func(a, b Connection) int {
		return cmp.Or(compareEnds(a.From, b.From), compareEnds(a.To, b.To), cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.Port, b.Port),
			a.Last.Compare(b.Last))
	})
	n.LimitedClients = slices.SortedFunc(maps.Values(l.limitedClients), compareEnds)
	n.LimitedServers = slices.SortedFunc(maps.Values(l.limitedServers), compareEnds)
}

func compareEnds(a, b End) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), a.Address.Compare(b.Address))
}
