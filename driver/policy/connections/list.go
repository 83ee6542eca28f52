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
	// A full list drops trimmedEntries at once, because it sorts all entries for that. No share loses entries for its
	// size if it has at most fairShare.
	trimmedEntries, fairShare = 512, 32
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
	hasDroppedOldest               bool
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

func (c Connection) key() entryKey {
	return entryKey{c.From.key(), c.To.key(), c.Protocol, c.Port, c.Allowed}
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
	s, key := shareOf(c), c.key()
	c.First, c.Last = now, now
	if old := l.shares[s][key]; old != nil {
		c.First, c.Count, c.Established = old.First, old.Count+c.Count, old.Established || c.Established
		c.Probe = c.Probe && old.Probe
		*old = c
		return
	}
	switch {
	case len(l.shares[s]) >= maxPerShare:
		least := l.leastUseful(s)
		l.noteLimited(s, l.shares[s][least])
		l.remove(s, least)
	case l.size >= maxEntries:
		l.trim()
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

// trim makes room in a full list. It cuts the largest shares back first, and then drops the oldest entries, such as those
// of containers that are long gone.
func (l *List) trim() {
	type candidate struct {
		*Connection
		share   share
		surplus int // surplus is the entry's rank in its share, beyond fairShare.
	}
	candidates := make([]candidate, 0, l.size)
	for s, entries := range l.shares {
		for rank, c := range slices.SortedFunc(maps.Values(entries), mostUsefulFirst) {
			candidates = append(candidates, candidate{c, s, max(0, rank+1-fairShare)})
		}
	}
	slices.SortFunc(candidates, func(a, b candidate) int { return cmp.Or(cmp.Compare(b.surplus, a.surplus), a.Last.Compare(b.Last)) })
	for _, c := range candidates[:trimmedEntries] {
		if c.surplus > 0 {
			l.noteLimited(c.share, c.Connection)
		} else {
			l.hasDroppedOldest = true
		}
		l.remove(c.share, c.key())
	}
}

// mostUsefulFirst orders the entries of a share by age. Established connections come first, because a scan has few.
func mostUsefulFirst(a, b *Connection) int {
	switch {
	case a.Established == b.Established:
		return b.Last.Compare(a.Last)
	case a.Established:
		return -1
	default:
		return 1
	}
}

func (l *List) leastUseful(s share) entryKey {
	return slices.MaxFunc(slices.Collect(maps.Values(l.shares[s])), mostUsefulFirst).key()
}

// noteLimited notes that a share loses one of its entries.
func (l *List) noteLimited(s share, c *Connection) {
	if s.asServer {
		l.NoteLimitedServer(c.To)
	} else {
		l.NoteLimitedClient(c.From)
	}
}

func (l *List) remove(s share, key entryKey) {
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
	if l.hasDroppedOldest {
		n.Unseen = append(n.Unseen, "the oldest connections, because the list was full")
	}
	n.LimitedClients = slices.SortedFunc(maps.Values(l.limitedClients), compareEnds)
	n.LimitedServers = slices.SortedFunc(maps.Values(l.limitedServers), compareEnds)
}

func compareEnds(a, b End) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), a.Address.Compare(b.Address))
}
