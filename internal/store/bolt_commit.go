package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"

	"go.etcd.io/bbolt"
)

// maxBatch limits the number of writes that share one commit.
const maxBatch = 1024

// op is one pending write. run may run in a transaction that is never committed; err is then the
// transaction's.
type op struct {
	ctx  context.Context
	run  func(*bucket) error
	err  error
	done chan struct{}
}

// do hands a write to the writer and waits for its commit.
func (b *Bolt) do(ctx context.Context, run func(*bucket) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	o := &op{ctx: ctx, run: run, done: make(chan struct{})}
	select {
	case b.ops <- o:
	case <-ctx.Done():
		return ctx.Err() // never handed over, so it did not happen
	case <-b.done:
		return ErrClosed
	}
	select {
	case <-o.done:
		return o.err
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUncertain, ctx.Err())
	}
}

// write is the goroutine that does all the writing. Calls that wait when a commit ends are in the
// next one.
func (b *Bolt) write() {
	defer close(b.done)
	var broken error
	batch := make([]*op, 0, maxBatch)
	for {
		select {
		case o := <-b.ops:
			batch = append(batch[:0], o)
		case <-b.quit:
			return
		}
		// Let the callers that the last commit woke run first, so that their next write is
		// in this one.
		for n := 0; n < len(batch) && len(batch) < maxBatch; {
			n = len(batch)
			runtime.Gosched()
			batch = b.drain(batch)
		}
		err := broken
		if err == nil {
			err, broken = b.commitBatch(batch)
		}
		for _, o := range batch {
			if err != nil {
				o.err = err
			}
			close(o.done)
		}
	}
}

// drain adds the waiting writes to a batch.
func (b *Bolt) drain(batch []*op) []*op {
	for len(batch) < maxBatch {
		select {
		case o := <-b.ops:
			batch = append(batch, o)
		default:
			return batch
		}
	}
	return batch
}

// commitBatch carries out one batch in one transaction. err is set if nothing was written, or the
// outcome is unknown. broken is set if the file must not be written to again.
func (b *Bolt) commitBatch(batch []*op) (err, broken error) {
	id := 0
	err = guard(func() error {
		return b.commit(func(tx *bbolt.Tx) error {
			id = tx.ID()
			k, err := openBucket(tx)
			if err != nil {
				return err
			}
			for _, o := range batch {
				// This caller has given up, and gets "uncertain" in any case: skip
				// its write.
				if o.err = o.ctx.Err(); o.err != nil {
					continue
				}
				if o.err = o.run(k); o.err != nil {
					return o.err
				}
			}
			return k.close()
		})
	})
	switch {
	case err == nil:
		return nil, nil
	case errors.Is(err, ErrDamaged):
		err = fmt.Errorf("%s: %w", b.path, err)
		return err, err
	case b.unwritten(err, id):
		return fmt.Errorf("%s: %w", b.path, err), nil
	}
	// The kernel drops pages that it could not write. So after a failed sync, the content on
	// disk is unknown until the file is opened again.
	err = fmt.Errorf("%s: %w: %w", b.path, ErrUncertain, err)
	return err, fmt.Errorf("%s: not written since an earlier write failed, restart to check the file: %w", b.path, err)
}

// unwritten reports whether a commit failed without any effect: the disk is full, and the meta page
// still names an older transaction.
func (b *Bolt) unwritten(err error, id int) bool {
	// bbolt does not wrap the cause if it cannot extend the file.
	full := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EFBIG) ||
		strings.HasPrefix(err.Error(), "file resize error")
	if !full {
		return false
	}
	now := id
	verr := guard(func() error {
		return b.db.View(func(tx *bbolt.Tx) error { now = tx.ID(); return nil })
	})
	return verr == nil && now < id
}

// guard turns a panic into an error that matches ErrDamaged: bbolt panics on invalid pages.
func guard(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", ErrDamaged, r)
		}
	}()
	return f()
}

// The file has two buckets. Records maps a key to revision (8 bytes), checksum (4 bytes) and value.
// Meta holds the schema, the number of records and the sum of checksums: bbolt's pages have no
// checksums, and a damaged page can make records disappear as well as change.
var (
	bucketRecords = []byte("records")
	bucketMeta    = []byte("meta")
	keySchema     = []byte("schema")
	keySums       = []byte("sums")
	castagnoli    = crc32.MakeTable(crc32.Castagnoli)
)

// schema is the version of this layout.
const schema = 1

const header = 12 // bytes before the value

type sums struct{ count, sum uint64 }

func (s *sums) add(raw []byte) { s.count++; s.sum += uint64(binary.BigEndian.Uint32(raw[8:])) }
func (s *sums) sub(raw []byte) { s.count--; s.sum -= uint64(binary.BigEndian.Uint32(raw[8:])) }

// bucket gives access to the records in a write transaction.
type bucket struct {
	k, meta *bbolt.Bucket
	sums    sums
}

func openBucket(tx *bbolt.Tx) (*bucket, error) {
	k := &bucket{k: tx.Bucket(bucketRecords), meta: tx.Bucket(bucketMeta)}
	raw := k.meta.Get(keySums)
	if len(raw) != 16 {
		return nil, fmt.Errorf("%w: no sums", ErrDamaged)
	}
	k.sums = sums{binary.BigEndian.Uint64(raw), binary.BigEndian.Uint64(raw[8:])}
	return k, nil
}

func (k *bucket) close() error {
	raw := binary.BigEndian.AppendUint64(nil, k.sums.count)
	return k.meta.Put(keySums, binary.BigEndian.AppendUint64(raw, k.sums.sum))
}

// set writes a record, whatever is under its key, and returns its revision.
func (k *bucket) set(r Record) (rev uint64, err error) {
	key := []byte(r.Key)
	if err := k.delete(key); err != nil {
		return 0, err
	}
	if rev, err = k.k.NextSequence(); err != nil {
		return 0, damaged(err)
	}
	raw := encode(key, rev, r.Value)
	k.sums.add(raw)
	return rev, damaged(k.k.Put(key, raw))
}

func (k *bucket) delete(key []byte) error {
	old := k.k.Get(key)
	if old == nil {
		return nil
	}
	if _, err := decode(key, old); err != nil {
		return err
	}
	k.sums.sub(old)
	return damaged(k.k.Delete(key))
}

// damaged wraps errors of bbolt. Our requests are within its limits, so an error means that a page
// is damaged.
func damaged(err error) error {
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return err
}

func (k *bucket) deletePrefix(prefix string, limit int) (int, error) {
	// Collect the keys first: deleting during a walk makes bbolt's cursor skip.
	var keys [][]byte
	c := k.k.Cursor()
	for key, _ := c.Seek([]byte(prefix)); key != nil && len(keys) < limit && strings.HasPrefix(string(key), prefix); key, _ = c.Next() {
		keys = append(keys, key)
	}
	for _, key := range keys {
		if err := k.delete(key); err != nil {
			return 0, err
		}
	}
	return len(keys), nil
}

func encode(key []byte, rev uint64, value []byte) []byte {
	raw := make([]byte, header, header+len(value))
	binary.BigEndian.PutUint64(raw, rev)
	raw = append(raw, value...)
	binary.BigEndian.PutUint32(raw[8:], checksum(key, raw))
	return raw
}

// decode copies the value: bbolt's slices end with the transaction.
func decode(key, raw []byte) (Record, error) {
	if len(raw) < header || binary.BigEndian.Uint32(raw[8:]) != checksum(key, raw) {
		return Record{}, fmt.Errorf("%w: record %q has a wrong checksum", ErrDamaged, key)
	}
	return Record{Key: string(key), Value: append([]byte{}, raw[header:]...), Rev: binary.BigEndian.Uint64(raw)}, nil
}

func checksum(key, raw []byte) uint32 {
	c := crc32.Checksum(key, castagnoli)
	c = crc32.Update(c, castagnoli, raw[:8])
	return crc32.Update(c, castagnoli, raw[header:])
}
