package netdev

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/mdlayher/netlink"
	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"
)

const (
	// replyTimeout limits one call. Only an overloaded kernel needs seconds.
	replyTimeout = 10 * time.Second
	// socketBuffer is large enough for the replies to some thousand messages.
	socketBuffer = 16 << 20
)

// deadline returns the deadline of ctx, or replyTimeout from now if that is earlier.
func deadline(ctx context.Context) time.Time {
	latest := time.Now().Add(replyTimeout)
	if d, ok := ctx.Deadline(); ok && d.Before(latest) {
		return d
	}
	return latest
}

// changeTries is how often a change is recomputed. Older kernels delete a link's chain with the link, so objects may
// vanish between reading and changing.
//
// Upstream: Linux 6.1.195 (not 7.2.13): net/netfilter/nft_chain_filter.c, nft_netdev_event.
const changeTries = 3

// dumpTries limits how often an interrupted dump is repeated.
const dumpTries = 200

// table is the instance's table of the netdev family. Chains whose name has no dot belong to FastPaths, the others to
// Services, ReturnPaths, Markers, HostRedirects and SourceFilters.
type table struct {
	name string
	ns   func() int // the network namespace, in the form that netlink libraries use

	mu   sync.Mutex // orders the transactions, and guards conn and the owner's fields
	conn *netlink.Conn
}

// New returns the managers of a table without opening a socket. name is that of the table, and ns returns
// the network namespace in the form that netlink libraries use.
func New(log logrus.FieldLogger, name string, ns func() int) (*FastPaths, *Services, *ReturnPaths, *Markers) {
	t := &table{name: name, ns: ns}
	o := optional{table: t, log: log}
	return &FastPaths{optional: o, probe: "lo"}, &Services{o}, &ReturnPaths{o}, &Markers{t}
}

// Close closes the socket. Kernel objects stay.
func (s *table) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeSocketLocked()
}

// changeLocked commits the changes that plan returns, and plans again if that fails.
func (s *table) changeLocked(ctx context.Context, plan func(until time.Time) (nfBatch, error)) (err error) {
	for range changeTries {
		if err := ctx.Err(); err != nil {
			return err
		}
		until := deadline(ctx)
		var b nfBatch
		if b, err = plan(until); err != nil {
			return err
		}
		if err = s.commitLocked(until, b); err == nil {
			return nil
		}
	}
	return err
}

// emptyLocked returns the message that deletes the table if it is empty.
func (s *table) emptyLocked(until time.Time) (b nfBatch, err error) {
	exists, err := s.hasObjectLocked(until, unix.NFT_MSG_GETTABLE, "")
	if err != nil || !exists {
		return b, err
	}
	sets, err := s.setNamesLocked(until)
	if err != nil {
		return b, err
	}
	chains, err := s.chainsLocked(until)
	if err != nil {
		return b, err
	}
	if len(sets) == 0 && len(chains) == 0 {
		b.table(s.name, unix.NFT_MSG_DELTABLE)
	}
	return b, nil
}

func (s *table) hasObjectLocked(until time.Time, kind int, name string) (bool, error) {
	_, err := s.getLocked(until, kind, name)
	if errors.Is(err, unix.ENOENT) {
		return false, nil
	}
	return err == nil, err
}

// Drop deletes the table with all its contents, and reports whether it existed.
func (s *table) Drop(ctx context.Context) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	until := deadline(ctx)
	exists, err := s.hasObjectLocked(until, unix.NFT_MSG_GETTABLE, "")
	if err != nil || !exists {
		return false, nil // a kernel without the netdev family has no such table
	}
	var b nfBatch
	b.table(s.name, unix.NFT_MSG_DELTABLE)
	if err := s.commitLocked(until, b); err != nil {
		return true, fmt.Errorf("remove nft table netdev %s: %w", s.name, err)
	}
	return true, nil
}
