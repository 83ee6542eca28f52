package netdev

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// reader queries the table while the table's mutex is held. It keeps its first error, as bufio.Scanner does. After
// that, its methods ask the kernel nothing and return zero values.
type reader struct {
	table *table
	until time.Time
	err   error
}

// snapshot has chains and sets as they were read from the kernel, by name.
type snapshot struct {
	chains map[string]nfChain
	sets   map[string]bool
}

func newSnapshot() snapshot {
	return snapshot{chains: map[string]nfChain{}, sets: map[string]bool{}}
}

func (s snapshot) chainNames() []string { return slices.Sorted(maps.Keys(s.chains)) }
func (s snapshot) setNames() []string   { return slices.Sorted(maps.Keys(s.sets)) }

// readLocked calls read if the table exists, and returns the reader's error.
func (s *table) readLocked(ctx context.Context, read func(*reader)) error {
	r := &reader{table: s, until: deadline(ctx)}
	if r.hasTable() {
		read(r)
	}
	if r.err != nil {
		s.closeSocketLocked()
		return fmt.Errorf("read nft table netdev %s: %w", s.name, r.err)
	}
	return nil
}

// fail records an error, unless there is an earlier one.
func (r *reader) fail(err error) {
	if r.err == nil {
		r.err = err
	}
}

func (r *reader) hasTable() (exists bool) {
	if r.err == nil {
		exists, r.err = r.table.existsLocked(r.until)
	}
	return exists
}

func (r *reader) hasChain(name string) (exists bool) {
	if r.err == nil {
		exists, r.err = r.table.hasObjectLocked(r.until, unix.NFT_MSG_GETCHAIN, name)
	}
	return exists
}

func (r *reader) hasSet(name string) (exists bool) {
	if r.err == nil {
		exists, r.err = r.table.hasObjectLocked(r.until, unix.NFT_MSG_GETSET, name)
	}
	return exists
}

// chain returns one chain with the comments of its rules.
func (r *reader) chain(name string) (c nfChain, exists bool) {
	if r.err == nil {
		c, exists, r.err = r.table.chainLocked(r.until, name)
	}
	return c, exists
}

// chains returns all chains, without their rules.
func (r *reader) chains() (list []nfChain) {
	if r.err == nil {
		list, r.err = r.table.chainsLocked(r.until)
	}
	return list
}

// comments returns the rule comments by chain: for the named chain, or for all chains if the name is empty.
func (r *reader) comments(chain string) (byChain map[string][]string) {
	if r.err == nil {
		byChain, r.err = r.table.rulesLocked(r.until, chain)
	}
	return byChain
}

func (r *reader) setNames() (list []string) {
	if r.err == nil {
		list, r.err = r.table.setNamesLocked(r.until)
	}
	return list
}

// entry returns the data of one entry of a set or map.
func (r *reader) entry(set string, key []byte) (data []byte, exists bool) {
	if r.err == nil {
		data, exists, r.err = r.table.entryLocked(r.until, set, key)
	}
	return data, exists
}

// entries returns the data of all entries of a set or map, by key.
func (r *reader) entries(set string) (byKey map[string][]byte) {
	if r.err == nil {
		byKey, r.err = r.table.elementsLocked(r.until, set)
	}
	return byKey
}

// wholeTable returns all chains and sets, at the cost of three dumps.
func (r *reader) wholeTable() snapshot {
	have := newSnapshot()
	chains := r.chains()
	comments := r.comments("")
	for _, c := range chains {
		c.rules = comments[c.name]
		have.chains[c.name] = c
	}
	for _, name := range r.setNames() {
		have.sets[name] = true
	}
	return have
}

// group returns the existing chains and own sets of a group. It queries them by name, so its cost does not depend on
// the table's size.
func (r *reader) group(g chainGroup) snapshot {
	have := newSnapshot()
	for _, want := range g.chains {
		if c, exists := r.chain(want.name); exists {
			have.chains[c.name] = c
		}
	}
	for _, m := range g.ownSets {
		if r.hasSet(m.name) {
			have.sets[m.name] = true
		}
	}
	return have
}
