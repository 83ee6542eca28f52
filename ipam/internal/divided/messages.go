package divided

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	members "github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/ipam/internal/blocks"
	"github.com/weftnet/weft/ipam/space"
)

const (
	askTime = 2 * time.Second // the timeout of one request
	// helloTime is how long a process waits for missing hosts after its start. It is also how long a request retries
	// after temporary failures. The last attempt ends before the request's deadline.
	helloTime  = 4500 * time.Millisecond
	askPause   = 200 * time.Millisecond
	maxMessage = 256 << 10 // maximum size of a request or response, in bytes
)

// request is a message from one host to another about a pool. It also carries the sender's map.
type request struct {
	Pool string      // the pool's key
	Name string      // the sender's host name
	Map  *blocks.Map `json:",omitempty"` // the block map as stored on the sender's disk
	// Want requests one specific address. Most requests up to that many addresses, within Sub unless that is zero.
	// Bound means that addresses that are bound to a name may be transferred too.
	Want  netip.Addr   `json:",omitzero"`
	Most  uint64       `json:",omitempty"`
	Sub   netip.Prefix `json:",omitzero"`
	Bound bool         `json:"Kept,omitempty"`
	// Generated is like Bound, but only for generated names. Without it, an owner gives their addresses only down to
	// its share.
	Generated bool `json:",omitempty"`
	// Avoid has the addresses that the sender keeps for the names of a removed network.
	Avoid []netip.Addr `json:",omitempty"`
}

type response struct {
	Map     *blocks.Map `json:",omitempty"` // the block map as stored on the responder's disk; nil if it does not know the pool
	Over    bool        `json:",omitempty"` // the space is abandoned: nobody has it any more
	Uses    bool        `json:",omitempty"` // the responder has the network
	Waits   bool        `json:",omitempty"` // the responder is about to create the space
	Refused string      `json:",omitempty"` // the reason for a refusal, printed after the responder's name
	// Avoid has the addresses that the responder keeps for the names of a removed network.
	Avoid []netip.Addr `json:",omitempty"`
	// Missing names the hosts that the responder expects but cannot reach, if it does not know the pool.
	Missing []string `json:",omitempty"`
}

// Answer handles a request of another host and returns the response, or nil for an invalid request.
func (m *Manager) Answer(ctx context.Context, from string, body []byte) []byte {
	var q request
	if len(body) > maxMessage || json.Unmarshal(body, &q) != nil {
		return nil
	}
	id, err := space.Parse(q.Pool)
	if err != nil || !id.Divided() || id.Sub.IsValid() || from == m.ID {
		return nil
	}
	a := m.respond(ctx, from, id.Pool, q)
	if a.Map == nil {
		_, a.Missing, _ = m.Peers.Hosts() // this host's own requests report the error
	}
	b, err := json.Marshal(a)
	if err != nil {
		return nil
	}
	return b
}

func (m *Manager) respond(ctx context.Context, from string, k space.Pool, q request) (a response) {
	if o, ok := m.Overlap(k); ok {
		a.Refused = fmt.Sprintf("has subnet %s in this space, which overlaps; set the same --subnet on every host, or choose another space", o)
		return a
	}
	m.mu.Lock()
	l := m.ledgers[k]
	m.mu.Unlock()
	if l == nil {
		return a
	}
	a.Uses = m.Has(k)
	a.Avoid = l.savedHere()
	l.noteSavedBindings(from, q.Avoid)
	if known, waits := l.knows(from); !known {
		a.Waits = waits
		return a
	}
	other := q.Map != nil && q.Map.Origin != l.state().Map.Origin
	err := l.learn(ctx, q.Map, true)
	if err == nil && q.Map != nil {
		l.noteMerged(from)
	}
	if errors.Is(err, blocks.ErrOther) {
		l.refusedBy(from, otherSpace)
	} else {
		l.refusedBy(from, "")
	}
	if err == nil && other { // this host adopted the sender's space, and has nothing to add
		return a
	}
	if err == nil && l.takes(nil) {
		err = refusal("is taking over the addresses of another host; try again")
	}
	if err == nil && (q.Want.IsValid() || q.Most > 0) {
		if l.Compare(ctx) != nil {
			err = refusal("cannot tell yet what it may give: its record may be old")
		} else {
			err = l.transfer(ctx, from, q)
		}
	}
	var why refusal
	switch {
	case errors.Is(err, blocks.ErrOther):
		a.Refused = otherSpace
	case errors.As(err, &why):
		a.Refused = string(why)
		if q.Want.IsValid() && m.Auxiliary(k, q.Want) {
			a.Refused = refusedAuxiliary
		}
	case err != nil:
		a.Refused = "refuses: " + err.Error()
	}
	h := l.state()
	a.Map, a.Over = &h.Map, h.over(l.host)
	return a
}

// refusal says why a host gives no addresses. It is printed after the host's name.
type refusal string

func (r refusal) Error() string { return string(r) }

const otherSpace = "has another space with the same name; remove its network there, and create it again"

// refusedAuxiliary refuses an --aux-address. A requester whose network has the same --aux-address treats this as
// success.
const refusedAuxiliary = "has it as an --aux-address"

// refusedFull refuses a request for more addresses when the host has no free ones.
const refusedFull = "has none to spare"

// refusedLostRecord describes an owner that responds without a map. No host sends it.
const refusedLostRecord = "has lost its record of the space; start a container on its network there"

// knows reports whether the ledger has a map that may be sent to other hosts. If two hosts are about to create the same
// space, the one with the lower ID does, and the other one waits.
func (l *Ledger) knows(from string) (known, waits bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.saved.Map.Origin != "" {
		return true, false
	}
	if l.now.Map.Origin == "" && l.creating && from < l.host {
		l.yielded = true
		return false, false
	}
	return false, l.creating
}

// learn merges another host's map into the ledger. m is nil if that host has no map yet. If yield is set, another space
// with the same name replaces an abandoned record.
func (l *Ledger) learn(ctx context.Context, m *blocks.Map, yield bool) error {
	return l.change(ctx, func(h *ledgerRecord) (err error) {
		had := h.Map.Of(l.host)
		if m != nil && m.Subnet != l.key.Prefix {
			return errors.New("sent the map of another subnet")
		}
		if m != nil {
			h.Left = h.Left || h.Map.Origin == "" && l.creating // the host counts as having left until its network is created
			h.Map, err = h.Map.Merge(*m)
		}
		if errors.Is(err, blocks.ErrOther) && yield && h.over(l.host) {
			h.Map, err = blocks.Map{}.Merge(*m)
		}
		if lostBlocks := gained(h.Map.Of(l.host), had); lostBlocks {
			l.in.OwnershipChanged()
		}
		h.Shared = true
		l.news = l.news || h.Left && !slices.Equal(had, h.Map.Of(l.host)) // blocks arrived after this host left
		return err
	})
}

// askHost sends a request to one host, and merges the map in the response.
func (l *Ledger) askHost(ctx context.Context, host string, q request) (a response, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	if !q.Want.IsValid() && q.Most == 0 {
		defer func() {
			if err == nil {
				l.refusedBy(host, a.Refused)
			}
		}()
	}
	q.Pool, q.Name = l.key.String(), l.in.Name
	q.Avoid = l.savedHere()
	h := l.state()
	if q.Map == nil && h.Map.Origin != "" && !h.over(l.host) {
		q.Map = &h.Map
	}
	body, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	if body, err = l.in.ask(ctx, host, body, q.Want.IsValid() || q.Most > 0); err != nil {
		return a, err
	}
	if len(body) > maxMessage {
		return a, errors.New("the response is too long")
	}
	err = json.Unmarshal(body, &a)
	l.noteSavedBindings(host, a.Avoid)
	a.Refused = members.Sanitize(a.Refused)
	for i, name := range a.Missing {
		a.Missing[i] = members.Sanitize(name)
	}
	if err != nil || a.Map == nil || a.Over && a.Map.Origin != h.Map.Origin {
		return a, err // ignore an abandoned space; consult may revive it
	}
	err = l.learn(ctx, a.Map, !a.Over)
	if err == nil {
		l.noteMerged(host)
	}
	if a.Over && errors.Is(err, blocks.ErrOther) {
		return a, nil
	} else if errors.Is(err, blocks.ErrOther) {
		a.Refused, err = otherSpace, nil
	} else if a.Refused == otherSpace {
		a.Refused = "" // this host adopted the other space
	}
	return a, err
}
