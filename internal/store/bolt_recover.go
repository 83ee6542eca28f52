package store

import (
	"context"
	"fmt"
	"runtime/debug"

	"go.etcd.io/bbolt"
)

// metaPages is the number of pages at the start of a file that name its last transactions.
const metaPages = 2

// WriteError returns why the file cannot be written, or nil. It touches the disk only if the last commit has failed:
// then it tries an empty one.
func (b *Bolt) WriteError(ctx context.Context) error {
	if !b.failed.Load() {
		return nil
	}
	return b.do(ctx, func(*bucket) error { return nil })
}

// resync makes the disk, the page cache and bbolt agree on the last transaction after a failed commit. Otherwise, the
// next commit could overwrite pages that one of them still uses.
//
// The kernel does not write a page again after a failed sync, and may drop it from the cache at any time. Only the meta
// pages matter: a commit changes one after all its other pages are on disk, and those were free before.
//
// Upstream: Linux commit 001e4a8775f6: fs/ext4/page-io.c, ext4_bio_write_page, ext4_finish_bio.
func (b *Bolt) resync() error {
	meta := make([]byte, metaPages*b.pageSize)
	if _, err := b.file.ReadAt(meta, 0); err != nil {
		return err
	}
	if _, err := b.file.WriteAt(meta, 0); err != nil {
		return err
	}
	if !b.db.NoSync {
		if err := b.file.Sync(); err != nil {
			return err
		}
	}
	return b.reloadFreelist()
}

// reloadFreelist makes bbolt read its list of free pages from the file. bbolt has no call for that, but does it when a
// transaction panics. Readers of an earlier transaction may use such pages, so it waits for them.
func (b *Bolt) reloadFreelist() (err error) {
	type rollback struct{}
	b.readers.Lock()
	defer b.readers.Unlock()
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil && r != (rollback{}) {
			err = fmt.Errorf("%s: %w: %v", b.path, ErrDamaged, r)
		}
	}()
	return b.db.Update(func(*bbolt.Tx) error { panic(rollback{}) })
}
