package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/ipamapi"
)

const (
	// pollTimeout is three of a host's pauses between polls. After it, a host counts as away, and a request as withdrawn.
	pollTimeout = 15 * time.Second
	maxHolders  = 16384 // the maximum number of pairs of host and network in memory
	maxWanted   = 64    // the maximum number of addresses that one holder is asked for at a time
)

// HeldError is the [Refusal] of an address that another host has. If a backend's Take returns it, that host is asked to
// release the address.
type HeldError struct {
	Address  netip.Addr
	Host     string
	HostName string // HostName is empty if the backend does not record names
}

func (e HeldError) Error() string {
	return fmt.Sprintf("address %s is not free: host %s has it", e.Address, cmp.Or(e.HostName, e.Host))
}

func (e HeldError) Unwrap() error { return Refusal(e.Error()) }

// pendingError is a refusal while the holder of an address has yet to decide.
type pendingError struct{ error }

func (e pendingError) Unwrap() error { return e.error }

// handovers passes requests for an address to the host that has it. It frees nothing: only that host knows whether a
// container uses the address. So losing this state only fails a request.
type handovers struct {
	backend Backend
	mu      sync.Mutex
	holders map[holderID]*holder
}

type holderID struct{ host, network string }

// holder is a host in one network.
type holder struct {
	name   string
	polled time.Time
	wanted map[netip.Addr]*handover
}

// handover is a request for one address of a holder.
type handover struct {
	asked   time.Time
	told    bool      // a poll has returned the address
	decided time.Time // when the holder polled again
}

// holder finds or adds a holder, and drops its expired requests; h.mu is held.
func (h *handovers) holder(host, network string) *holder {
	id := holderID{host, network}
	if h.holders[id] == nil {
		if h.holders == nil {
			h.holders = map[holderID]*holder{}
		}
		if len(h.holders) >= maxHolders {
			h.evictLargestHost()
		}
		h.holders[id] = &holder{wanted: map[netip.Addr]*handover{}}
	}
	found := h.holders[id]
	maps.DeleteFunc(found.wanted, func(_ netip.Addr, w *handover) bool { return time.Since(w.asked) > pollTimeout })
	return found
}

// evictLargestHost forgets the host with the most networks until its next poll, so that a host that polls for made-up
// networks displaces only itself; h.mu is held.
func (h *handovers) evictLargestHost() {
	networks := map[string]int{}
	var largest string
	for id := range h.holders {
		networks[id.host]++
		if networks[id.host] > networks[largest] {
			largest = id.host
		}
	}
	maps.DeleteFunc(h.holders, func(id holderID, _ *holder) bool { return id.host == largest })
}

// list is the backend's List, and invites the host to poll. It notes the name of a host that never will.
func (h *handovers) list(ctx context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	a, err := h.backend.List(ctx, q)
	if err != nil {
		return a, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.holder(q.Host, q.Network).name = q.HostName
	a.Handover = true
	return a, nil
}

// poll serves the call "wanted", without the backend.
func (h *handovers) poll(_ context.Context, q ipamapi.Request) (a ipamapi.Answer, _ error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	caller := h.holder(q.Host, q.Network)
	caller.name = q.HostName
	caller.polled = time.Now()
	for addr, w := range caller.wanted {
		if w.told {
			w.decided = cmp.Or(w.decided, caller.polled)
			continue
		}
		w.told = true
		a.Addresses = append(a.Addresses, addr)
	}
	return a, nil
}

// take is the backend's Take. If another host has the address, take asks that host for it.
func (h *handovers) take(ctx context.Context, q ipamapi.Request) (ipamapi.Answer, error) {
	began := time.Now()
	a, err := h.backend.Take(ctx, q)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil { // a decision that the host made when it last had the address is void
		delete(h.holder(q.Host, q.Network).wanted, a.Address)
	}
	var held HeldError
	if !errors.As(err, &held) {
		return a, err
	}
	other := h.holder(held.Host, q.Network)
	held.HostName = cmp.Or(other.name, held.HostName)
	switch w := other.wanted[q.Address]; {
	case w == nil && len(other.wanted) < maxWanted:
		other.wanted[q.Address] = &handover{asked: time.Now()}
	case w != nil && !w.decided.IsZero() && w.decided.Before(began): // the backend may have missed a later release
		delete(other.wanted, q.Address)
		return a, fmt.Errorf("%w for a container; "+
			errtext.ChooseAnother+", or remove that container and run `weft address forget %s` there", held, q.Address)
	}
	if time.Since(other.polled) > pollTimeout {
		return a, fmt.Errorf("%w, and cannot be asked for it; "+errtext.ChooseAnother+", or try again when a current weft runs there", held)
	}
	return a, pendingError{fmt.Errorf("%w, and has not yet confirmed that it is spare; try again, or "+errtext.ChooseAnother, held)}
}
