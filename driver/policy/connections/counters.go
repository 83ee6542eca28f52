package connections

import (
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// Counters remembers the firewall's entries of the last read. The zero value is ready to use.
type Counters struct {
	last map[datapath.Attempt]counter
}

type counter struct {
	packets uint64
	expires time.Time
}

// Changes returns the entries that are new since the last call or have counted further packets, with those packets.
func (c *Counters) Changes(entries map[datapath.Attempt]datapath.AttemptCount, now time.Time) map[datapath.Attempt]uint64 {
	changes := map[datapath.Attempt]uint64{}
	next := make(map[datapath.Attempt]counter, len(entries))
	for attempt, entry := range entries {
		is := counter{entry.Packets, now.Add(entry.Expires)}
		next[attempt] = is
		was, known := c.last[attempt]
		// An entry that has expired and returned ends a whole timeout later. After a rebuild, it may just count less.
		returned := is.expires.Sub(was.expires) > datapath.RecordTimeout/2 || is.packets < was.packets
		switch {
		case !known || returned:
			changes[attempt] = is.packets
		case is.packets > was.packets:
			changes[attempt] = is.packets - was.packets
		}
	}
	c.last = next
	return changes
}
