package prefetch

import (
	"context"
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/records"
)

// phase is a stage in the life of a Pool. It only advances.
type phase int

const (
	awaitingPool phase = iota // the record was read from disk, and no pool has claimed it
	serving                   // an address pool uses the Pool, or is about to
	leaving                   // the network is to be released at the server
	deleted                   // the record is deleted
)

// state is everything that changes in a Pool. Only the record is stored.
type state struct {
	record
	phase    phase
	pool     AddressPool
	retiring netip.Addr // the address that is being recorded for release

	compared time.Time    // when the server's list was last compared; zero after a call with an unknown outcome
	watched  bool         // somebody has read the status since then
	unknown  []netip.Addr // addresses that the list had and the record lacked
	full     error        // why the server has granted no spare address since then
	syncErr  error        // the error of the last sync round

	handover bool      // the server passes on other hosts' requests for addresses
	polled   time.Time // when this host last asked for them
}

// assignable reports whether this host may give an address to a container.
func (st *state) assignable(a netip.Addr) bool { return a != st.retiring && st.owns(a) }

// hasPool reports whether an address pool uses the Pool.
func (st *state) hasPool() bool { return st.phase == serving && st.pool != nil }

// editGrant changes the grant of an address, if there is one.
func (st *state) editGrant(a netip.Addr, edit func(*grant)) {
	if g, ok := st.Grants[a]; ok {
		edit(&g)
		st.Grants[a] = g
	}
}

// stateOwner owns the state of a Pool. Readers get an immutable snapshot, and never wait. Writers edit a copy, one at
// a time, which then replaces the snapshot. An edit takes no lock and makes no call to the server.
type stateOwner struct {
	disk records.Store

	mu      sync.Mutex // held by writers of current, also while they write to disk
	current atomic.Pointer[state]
}

func (o *stateOwner) snapshot() *state { return o.current.Load() }

// transact edits a copy of the state, and adopts it unless the edit fails.
func (o *stateOwner) transact(edit func(*state) error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	old := o.snapshot()
	next := *old
	next.Grants = make(map[netip.Addr]grant, len(old.Grants))
	maps.Copy(next.Grants, old.Grants)
	if err := edit(&next); err != nil {
		return err
	}
	o.current.Store(&next)
	return nil
}

// note changes fields that are not stored.
func (o *stateOwner) note(edit func(*state)) {
	_ = o.transact(func(st *state) error { // this edit cannot fail
		edit(st)
		return nil
	})
}

// save changes the state and writes its record, even if a call to the server has used up the deadline. If the write
// fails, the state stays as it was.
func (o *stateOwner) save(ctx context.Context, edit func(*state)) error {
	return o.transact(func(st *state) error {
		edit(st)
		if st.phase == deleted { // a late change must not bring the record back
			return nil
		}
		batch, err := st.batch()
		if err != nil {
			return err
		}
		_, err = o.disk.Write(context.WithoutCancel(ctx), batch)
		return err
	})
}

// noteGrant is note for the grant of one address.
func (o *stateOwner) noteGrant(a netip.Addr, edit func(*grant)) {
	o.note(func(st *state) { st.editGrant(a, edit) })
}

// saveGrant is save for the grant of one address.
func (o *stateOwner) saveGrant(ctx context.Context, a netip.Addr, edit func(*grant)) error {
	return o.save(ctx, func(st *state) { st.editGrant(a, edit) })
}

func (o *stateOwner) deleteRecord(ctx context.Context) error {
	return o.transact(func(st *state) error {
		st.phase = deleted
		_, err := o.disk.Write(ctx, store.Batch{Delete: []string{keys + st.Request.Key, staticKeys + st.Request.Key}})
		return err
	})
}
