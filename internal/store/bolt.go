package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bberrors "go.etcd.io/bbolt/errors"
)

const (
	lockTimeout  = 2 * time.Second
	closeTimeout = 5 * time.Second
)

// Options are settings for opening a file. The zero value is right for records that must survive.
type Options struct {
	// NoSync lets the kernel decide when writes reach the disk. If the process is killed,
	// nothing is lost; if the machine stops, recent writes are.
	NoSync bool
}

// Bolt is an open store file.
type Bolt struct {
	path string
	db   *bbolt.DB
	file *os.File // file is db's open file, which db closes
	ops  chan *op
	quit chan struct{} // Close closes quit to stop the writer
	done chan struct{} // done is closed when the writer ends
	once sync.Once

	pageSize int

	// readers is held for reading during each read transaction, and for writing while resync frees pages.
	readers sync.RWMutex
	// failed is set while the last commit has failed. Only the writer changes it.
	failed atomic.Bool

	// commit is db.Update, except in tests that simulate a disk that hangs.
	commit func(func(*bbolt.Tx) error) error
}

// Open opens the file at path, and creates it if there is none; its directory must exist. It reads
// and checks the whole file. Its errors name the file and match [ErrDamaged] or [ErrBusy] if these
// apply. It never writes to a file that it rejects.
func Open(path string, opts Options) (*Bolt, error) {
	if err := create(path, opts); err != nil {
		return nil, fmt.Errorf("create store %s: %w", path, err)
	}
	free, err := check(path)
	if err != nil {
		return nil, fmt.Errorf("open store %s: %w", path, err)
	}
	if free {
		_ = shrink(path, opts) // a file that cannot be copied, for example on a full disk, stays as it is
	}
	var file *os.File
	o := options(opts)
	o.OpenFile = func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
		file, err = os.OpenFile(name, flag, mode)
		return file, err
	}
	db, err := openFile(path, o)
	if err == nil {
		err = syncDir(path, opts) // a process that crashed may not have synced the directory
	}
	if err != nil {
		return nil, fmt.Errorf("open store %s: %w", path, err)
	}
	// A process that died in create may have left its temporary file. Once the real file exists, no temporary file is
	// needed.
	if left, err := filepath.Glob(path + newSuffix + "*"); err == nil {
		for _, f := range left {
			_ = os.Remove(f)
		}
	}
	b := &Bolt{
		path: path, db: db, file: file, pageSize: db.Info().PageSize, commit: db.Update,
		ops: make(chan *op), quit: make(chan struct{}), done: make(chan struct{}),
	}
	go b.write()
	return b, nil
}

// OpenBoot opens a file of records that describe this boot's kernel objects. The boot ID becomes
// part of the file name. Files of other boots are deleted unread: they were not synced, so they may
// be torn, and the objects that they describe are gone. The file is not synced; a killed process
// loses nothing.
func OpenBoot(path, bootID string) (*Bolt, error) {
	if bootID == "" || strings.Trim(bootID, "0123456789abcdefABCDEF-") != "" {
		return nil, fmt.Errorf("open store %s: invalid boot ID %q", path, bootID)
	}
	ext := filepath.Ext(path)
	stem := strings.TrimSuffix(path, ext) + "-"
	name := stem + bootID + ext
	old, err := filepath.Glob(stem + "*" + ext)
	if err != nil {
		return nil, fmt.Errorf("open store %s: %w", path, err)
	}
	for _, f := range old {
		if f == name {
			continue
		}
		if err := os.Remove(f); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("remove store of an older boot: %w", err)
		}
	}
	return Open(name, Options{NoSync: true})
}

func options(opts Options) *bbolt.Options {
	return &bbolt.Options{
		OpenFile:   os.OpenFile,
		Timeout:    lockTimeout,
		NoSync:     opts.NoSync,
		NoGrowSync: opts.NoSync,
		// The list of free pages is stored, although computing it at open would save a page
		// per commit. bbolt would also compute it after each failed commit, in a goroutine
		// where an unreadable page ends the process.
		FreelistType: bbolt.FreelistMapType,
		NoStatistics: true,
	}
}

// openFile calls bbolt.Open. It turns panics caused by a damaged file into ErrDamaged, and closes
// the file then.
func openFile(path string, o *bbolt.Options) (db *bbolt.DB, err error) {
	var file *os.File
	open := o.OpenFile
	o.OpenFile = func(name string, flag int, mode os.FileMode) (*os.File, error) {
		// O_CREATE is not needed: create has already made the file, atomically.
		f, err := open(name, flag&^os.O_CREATE, mode)
		file = f
		return f, err
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			_ = file.Close() // closing the file releases its lock
			db, err = nil, fmt.Errorf("%w: %v", ErrDamaged, r)
		}
	}()
	db, err = bbolt.Open(path, 0o600, o)
	var errno syscall.Errno
	switch {
	case errors.Is(err, bberrors.ErrTimeout):
		return nil, ErrBusy
	case err != nil && !errors.As(err, &errno): // bbolt rejects the content; this is not a system error
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	case err != nil:
		return nil, err
	}
	// Another process may have replaced the file by a compacted copy while this process waited for the lock.
	mine, err := file.Stat()
	now, nerr := os.Stat(path)
	if err = errors.Join(err, nerr); err != nil || !os.SameFile(mine, now) {
		return nil, errors.Join(cmp.Or(err, ErrBusy), db.Close())
	}
	return db, nil
}

// Close ends the writer and closes the file. Writes handed over before are still carried out. If
// the disk hangs, it gives up after a few seconds.
func (b *Bolt) Close() error {
	b.once.Do(func() { close(b.quit) })
	ch := make(chan error, 1)
	go func() {
		<-b.done
		ch <- guard(b.db.Close)
	}()
	t := time.NewTimer(closeTimeout)
	defer t.Stop()
	select {
	case err := <-ch:
		if err != nil {
			return fmt.Errorf("close store %s: %w", b.path, err)
		}
		return nil
	case <-t.C:
		return fmt.Errorf("close store %s: the disk hangs", b.path)
	}
}

// List returns the records whose key starts with prefix, in order of key.
func (b *Bolt) List(ctx context.Context, prefix string) ([]Record, error) {
	return b.list(ctx, prefix, prefix, math.MaxInt)
}

// list is like List, but returns at most n records, starting at a given key.
func (b *Bolt) list(ctx context.Context, prefix, from string, n int) ([]Record, error) {
	out, err := view(ctx, b, func(k *bbolt.Bucket) ([]Record, error) {
		var out []Record
		c := k.Cursor()
		for key, raw := c.Seek([]byte(from)); key != nil && len(out) < n && strings.HasPrefix(string(key), prefix); key, raw = c.Next() {
			r, err := decode(key, raw)
			if err != nil {
				return nil, err
			}
			out = append(out, r)
		}
		if len(out) >= eachChunk {
			dropPages(k.Tx())
		}
		return out, nil
	})
	if err != nil {
		return nil, fmt.Errorf("list records %s*: %w", prefix, err)
	}
	return out, nil
}

// dropPages removes the file's pages from this process's memory. They stay in the kernel's cache, but a
// process that has read all records would otherwise seem as large as its file. A transaction is open, so
// bbolt does not move its map of the file.
func dropPages(tx *bbolt.Tx) {
	_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, tx.DB().Info().Data, uintptr(tx.Size()), syscall.MADV_DONTNEED)
}

// eachChunk is how many records Each has in memory.
const eachChunk = 1000

// Each calls f with the records whose key starts with prefix, in order of key, until f fails. Records that
// are written meanwhile may be missing.
func (b *Bolt) Each(ctx context.Context, prefix string, f func(Record) error) error {
	for from := prefix; ; {
		list, err := b.list(ctx, prefix, from, eachChunk)
		if err != nil {
			return err
		}
		for _, r := range list {
			if err := f(r); err != nil {
				return err
			}
		}
		if len(list) < eachChunk {
			return nil
		}
		from = list[len(list)-1].Key + "\x00"
	}
}

// Get returns the record under key, or an error that matches [ErrNotFound].
func (b *Bolt) Get(ctx context.Context, key string) (Record, error) {
	r, err := view(ctx, b, func(k *bbolt.Bucket) (Record, error) {
		raw := k.Get([]byte(key))
		if raw == nil {
			return Record{}, ErrNotFound
		}
		return decode([]byte(key), raw)
	})
	if err != nil {
		return Record{}, fmt.Errorf("get record %s: %w", key, err)
	}
	return r, nil
}

// view runs f in a read transaction. It uses a separate goroutine, because reading a page from a
// disk that hangs would block the caller.
func view[T any](ctx context.Context, b *Bolt, f func(*bbolt.Bucket) (T, error)) (T, error) {
	type result struct {
		v   T
		err error
	}
	var none T
	if err := ctx.Err(); err != nil {
		return none, err
	}
	ch := make(chan result, 1)
	go func() {
		b.readers.RLock()
		defer b.readers.RUnlock()
		var a result
		err := guard(func() error {
			return b.db.View(func(tx *bbolt.Tx) error {
				a.v, a.err = f(tx.Bucket(bucketRecords))
				return nil
			})
		})
		if errors.Is(err, bberrors.ErrDatabaseNotOpen) {
			err = ErrClosed
		}
		if err != nil {
			a = result{err: err}
		}
		if errors.Is(a.err, ErrDamaged) {
			a.err = fmt.Errorf("%s: %w", b.path, a.err)
		}
		ch <- a
	}()
	select {
	case a := <-ch:
		return a.v, a.err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// Set writes a record, whatever is under its key. It need not compare revisions, because this
// process is the file's only writer.
func (b *Bolt) Set(ctx context.Context, key string, value []byte) error {
	_, err := b.Write(ctx, Batch{Set: []Record{{Key: key, Value: value}}})
	return err
}

// Batch is a set of changes for one transaction: all of them happen, or none.
type Batch struct {
	Delete []string // the keys to delete; missing keys are ignored
	Set    []Record // the records to write after the deletions; they overwrite existing records, and their Rev is ignored
}

// Write carries out a batch and returns the revision of the last record set. Revisions grow from
// record to record.
func (b *Bolt) Write(ctx context.Context, w Batch) (rev uint64, err error) {
	for _, r := range w.Set {
		if err := r.check(); err != nil {
			return 0, err
		}
	}
	var last uint64 // a variable apart from the result rev, because the writer may still set it after b.do has given up
	err = b.do(ctx, func(k *bucket) error {
		for _, key := range w.Delete {
			if err := k.delete([]byte(key)); err != nil {
				return err
			}
		}
		for _, r := range w.Set {
			rev, err := k.set(r)
			if err != nil {
				return err
			}
			last = rev
		}
		return nil
	})
	if err != nil {
		return 0, fmt.Errorf("write %s: %w", w.what(), err)
	}
	return last, nil
}

// what names the first record of a batch, for errors.
func (w Batch) what() string {
	switch {
	case len(w.Delete) > 0:
		return "record " + w.Delete[0]
	case len(w.Set) > 0:
		return "record " + w.Set[0].Key
	}
	return "nothing"
}

// Delete deletes the record under key. It succeeds if there is none.
func (b *Bolt) Delete(ctx context.Context, key string) error {
	if err := b.do(ctx, func(k *bucket) error { return k.delete([]byte(key)) }); err != nil {
		return fmt.Errorf("delete record %s: %w", key, err)
	}
	return nil
}

// prefixChunk limits the number of records that one transaction deletes, so that other writers get
// their turn in between.
const prefixChunk = 5000

// DeletePrefix deletes every record whose key starts with prefix, in order of key and in as few
// transactions as is fair to other writers. After an error or a crash, the remaining records are
// the last ones in order of key.
func (b *Bolt) DeletePrefix(ctx context.Context, prefix string) error {
	if prefix == "" {
		return errNoPrefix
	}
	for more := true; more; {
		var m bool // a variable apart from the loop's condition, because the writer may still set it after b.do has given up
		err := b.do(ctx, func(k *bucket) error {
			n, err := k.deletePrefix(prefix, prefixChunk)
			m = n == prefixChunk
			return err
		})
		if err != nil {
			return fmt.Errorf("delete records %s*: %w", prefix, err)
		}
		more = m
	}
	return nil
}
