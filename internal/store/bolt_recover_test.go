package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/bbolt"
)

// denyWrites makes the kernel refuse the store's writes, by replacing its file descriptor with a read-only one.
func denyWrites(t *testing.T, b *Bolt) (allow func()) {
	t.Helper()
	reopen := func(flag int) {
		f, err := os.OpenFile(b.path, flag, 0)
		if err != nil {
			t.Fatal(err)
		}
		err = syscall.Dup3(int(f.Fd()), int(b.file.Fd()), syscall.O_CLOEXEC)
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	reopen(os.O_RDONLY)
	return func() { reopen(os.O_RDWR) }
}

// wantRecords counts the records of a store, and those of a copy of its file, which Open checks.
func wantRecords(t *testing.T, b *Bolt, want int) {
	t.Helper()
	content, err := os.ReadFile(b.path)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "copy.db")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	inStore, inFile := len(all(t, b)), len(all(t, open(t, path)))
	if inStore != want || inFile != want {
		t.Errorf("%d records in the store and %d in its file, want %d", inStore, inFile, want)
	}
}

func TestWritesResumeWhenFileIsWritableAgain(t *testing.T) {
	b := open(t, filepath.Join(t.TempDir(), "s.db"))
	mustSet(t, b, "before", "")
	allow := denyWrites(t, b)
	for range 3 {
		err := b.Set(t.Context(), "refused", nil)
		if err == nil || errors.Is(err, ErrUncertain) || !strings.Contains(err.Error(), b.path) {
			t.Errorf("write to an unwritable file: %v", err)
		}
	}
	if b.WriteError(t.Context()) == nil {
		t.Error("no write error is reported")
	}
	wantRecords(t, b, 1)
	allow()
	if err := b.WriteError(t.Context()); err != nil {
		t.Errorf("the file is writable again: %v", err)
	}
	mustSet(t, b, "after", "")
	wantRecords(t, b, 2)
}

// The sync of a commit's meta page fails. The kernel then keeps that page in its cache, or reads the earlier one again.
func TestWritesResumeAfterFailedSync(t *testing.T) {
	for name, dropped := range map[string]bool{"page is kept": false, "page is dropped": true} {
		t.Run(name, func(t *testing.T) {
			b := open(t, filepath.Join(t.TempDir(), "s.db"))
			records := 20
			for i := range records {
				mustSet(t, b, fmt.Sprint("k", i), strings.Repeat("x", 1000))
			}
			meta := make([]byte, metaPages*b.pageSize)
			if _, err := b.file.ReadAt(meta, 0); err != nil {
				t.Fatal(err)
			}
			b.commit = func(f func(*bbolt.Tx) error) error { return errors.Join(b.db.Update(f), syscall.EIO) }
			if err := b.Set(t.Context(), "a", nil); !errors.Is(err, ErrUncertain) || !strings.Contains(err.Error(), b.path) {
				t.Errorf("failing write: %v", err)
			}
			b.commit = b.db.Update
			if !dropped {
				records++
			} else if _, err := b.file.WriteAt(meta, 0); err != nil {
				t.Fatal(err)
			}
			for i := range 3 {
				mustSet(t, b, fmt.Sprint("z", i), "")
				records++
				wantRecords(t, b, records)
			}
		})
	}
}
