package store

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"

	"go.etcd.io/bbolt"
)

// maxBatch limits the number of writes that share one commit.
const maxBatch = 1024

// op is one pending write. Its run function may run in a transaction that is never committed; err is then the
// transaction's error.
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
		return ctx.Err() // the writer never got the write, so it certainly did not happen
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

// write is the goroutine that does all the writing. The calls that are waiting when a commit ends share the next
// commit.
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
		// Let the callers that the last commit woke run first, so that their next writes join this commit.
		for n := 0; n < len(batch) && len(batch) < maxBatch; {
			n = len(batch)
			runtime.Gosched()
			batch = b.drain(batch)
		}
		err := broken
		if err == nil {
			err, broken = b.commitBatch(batch)
		}
		b.failed.Store(err != nil)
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
	if b.failed.Load() {
		err = b.resync()
		if errors.Is(err, ErrDamaged) {
			return err, err
		}
		if err != nil {
			return err, nil
		}
	}
	id := 0
	err = guard(func() error {
		return b.commit(func(tx *bbolt.Tx) error {
			id = tx.ID()
			k, err := openBucket(tx)
			if err != nil {
				return err
			}
			for _, o := range batch {
				// If the caller has given up, it gets ErrUncertain in any case, so skip its write.
				o.err = o.ctx.Err()
				if o.err != nil {
					continue
				}
				o.err = o.run(k)
				if o.err != nil {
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
	case b.unwritten(id):
		return fmt.Errorf("%s: %w", b.path, err), nil
	}
	return fmt.Errorf("%s: %w: %w", b.path, ErrUncertain, err), nil
}

// unwritten reports whether a commit failed without any effect: the meta page still names an older transaction.
func (b *Bolt) unwritten(id int) bool {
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
