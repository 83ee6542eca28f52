package divided

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/blocks"
)

// isConfirmed reports whether the record was confirmed since this host booted: no other host knew of a newer one.
func (l *Ledger) isConfirmed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.confirmed
}

// AwaitsConfirmation reports whether this host has a record that may be outdated until another host confirms it.
func (l *Ledger) AwaitsConfirmation() bool {
	h := l.state()
	if h.Map.Origin == "" || l.needsNoConfirmation(h) {
		return false
	}
	hosts, missing, _ := l.in.Peers.Hosts() // a request for an address reports the error
	lastHost := len(hosts)+len(missing) == 0 && sole(h.Map, l.host)
	return !lastHost
}

// unansweredError is the failure of a comparison in which no host has confirmed the record, and none has objected.
type unansweredError struct{ error }

// Unanswered reports whether [Ledger.Compare] has failed only because no host that knows the pool responded in time.
func Unanswered(err error) bool {
	return errors.As(err, new(unansweredError)) || errors.Is(err, errJustStarted) || errors.Is(err, context.DeadlineExceeded)
}

// Ownership returns the name of the other host that owns an address, or "". unconfirmed means that the owner is
// unknown, because the record may be outdated.
func (l *Ledger) Ownership(a netip.Addr) (otherHost string, unconfirmed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	owner := l.now.Map.Owner(a)
	switch {
	case l.isOtherOwnerLocked(owner):
		return l.now.Map.Name(owner), false
	case owner != l.host || !l.confirmed:
		return "", true
	}
	return "", l.lastHost && len(l.merged) == 0
}

// isOtherOwnerLocked reports whether the blocks that the map lists for a host are surely not this host's; mu is held. A
// third host's map does not show that: it may lack a transfer that this host has lost with its own record.
func (l *Ledger) isOtherOwnerLocked(host string) bool { return l.confirmed && l.merged[host] }

// OtherBlocks returns the ranges for which [Ledger.Ownership] names another host.
func (l *Ledger) OtherBlocks() (list []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, host := range slices.Sorted(maps.Keys(l.now.Map.Names)) {
		if !l.isOtherOwnerLocked(host) {
			continue
		}
		for _, r := range l.now.Map.Of(host) {
			list = append(list, r.String())
		}
	}
	return list
}

// noteMerged records that the ledger includes the map of another host.
func (l *Ledger) noteMerged(host string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.merged[host] {
		l.merged[host] = true
		l.in.OwnershipChanged()
	}
}

// confirmWithReachable makes a due comparison without waiting for a request: the containers that started at the boot
// make no further one. It does not query the same hosts again if none of them knows the pool.
func (l *Ledger) confirmWithReachable(ctx context.Context, hosts map[string]string) error {
	if !l.in.Has(l.key) || maps.Equal(hosts, l.withoutPool) {
		return nil
	}
	l.withoutPool = nil
	c, err := l.consult(ctx)
	switch {
	case err != nil:
		return err
	case len(c.members) > 0:
		return l.confirm(ctx, c)
	case c.unreachable == "" && c.refused == "":
		l.withoutPool = c.hosts
	}
	return nil
}

// confirm records that no reachable host knows of a newer record. The confirmation lasts until the next reboot, and
// covers this record only: another one may be an old backup.
func (l *Ledger) confirm(ctx context.Context, c survey) error {
	if err := hold(ctx, l.writing); err != nil {
		return err
	}
	defer func() { <-l.writing }()
	l.mu.Lock()
	confirmed, sum := l.confirmed, l.sum
	l.mu.Unlock()
	if !confirmed {
		if err := l.noteLocked(ctx, sum); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.confirmed = true
	if !confirmed {
		l.in.OwnershipChanged()
	}
	if c.answered > 0 || len(c.hosts) == 0 {
		l.met = maps.Clone(c.hosts)
	}
	return nil
}

// noteLocked writes the checksum of a record to the Boot store; the caller holds the token of l.writing.
func (l *Ledger) noteLocked(ctx context.Context, sum string) error {
	if l.in.Boot == nil {
		return nil
	}
	_, err := l.in.Boot.Write(ctx, store.Batch{Set: []store.Record{{Key: ledgerKeys + l.key.String(), Value: []byte(sum)}}})
	return err
}

// sum returns the checksum of a record, as written to the Boot store.
func sum(record []byte) string { return fmt.Sprintf("%q", fmt.Sprintf("%x", sha256.Sum256(record))) }

// oldRecord returns the error, with a remedy, for when no other host can confirm this host's record. It never suggests
// taking over a reachable host, whatever that host responds.
func (c survey) oldRecord(m blocks.Map, self string) error {
	const old = "this host's record of its addresses may be outdated, and "
	if c.unreachable != "" {
		return fmt.Errorf(old+"host %s, which may know that, has not answered in time; try again", c.unreachable)
	}
	var gone []string
	for id := range m.Names {
		if id != self && c.hosts[id] == "" {
			gone = append(gone, m.Name(id))
		}
	}
	slices.Sort(gone)
	start := "host " + strings.Join(gone, " or ")
	if len(gone) == 0 && c.refused != "" {
		return errors.New(c.refused)
	} else if len(gone) == 0 {
		start, gone = "a host that had this network", []string{m.Name(self)}
	}
	return fmt.Errorf(old+"no other host answers that knows which ones it gave away since; "+
		"start %s, or, if it will never return, run `weft address takeover %s`", start, strings.Join(gone, " "))
}
