package store

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/bbolt"

	"github.com/weftnet/weft/internal/testutil/tiertest"
)

func open(tb testing.TB, path string) *Bolt {
	tb.Helper()
	b, err := Open(path, Options{})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := b.Close(); err != nil {
			tb.Error(err)
		}
		if _, err := check(path); err != nil {
			tb.Errorf("after the test: %v", err)
		}
	})
	return b
}

func mustSet(tb testing.TB, b *Bolt, key, value string) {
	tb.Helper()
	if err := b.Set(tb.Context(), key, []byte(value)); err != nil {
		tb.Fatal(err)
	}
}

func all(tb testing.TB, b *Bolt) []Record {
	tb.Helper()
	out, err := b.List(tb.Context(), "")
	if err != nil {
		tb.Fatal(err)
	}
	return out
}

func TestRecordsAndRevisionsSurviveReopen(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s.db")
	b, err := Open(path, Options{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 300 {
		mustSet(t, b, fmt.Sprintf("k%03d", i), strings.Repeat("v", i))
	}
	if err := b.Delete(t.Context(), "k007"); err != nil {
		t.Fatal(err)
	}
	want := all(t, b)
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	if err := b.Set(t.Context(), "x", nil); !errors.Is(err, ErrClosed) {
		t.Errorf("put after close: %v", err)
	}
	if _, err := b.Get(t.Context(), "x"); !errors.Is(err, ErrClosed) {
		t.Errorf("get after close: %v", err)
	}
	b = open(t, path)
	if d := cmp.Diff(want, all(t, b)); d != "" {
		t.Errorf("after reopening (-want +got):\n%s", d)
	}
	if rev, err := b.Write(t.Context(), Batch{Set: []Record{{Key: "new"}}}); err != nil || rev <= want[len(want)-1].Rev {
		t.Errorf("revision %d was used before, or %v", rev, err)
	}
	if m, err := filepath.Glob(path + "*"); err != nil || len(m) != 1 {
		t.Errorf("files %v, want only the store", m)
	}
}

// Until it executes its program, a child process has all files of its parent open.
func TestOpenDoesNotWaitForChildProcesses(t *testing.T) {
	path := filepath.Join(t.TempDir(), "weft.db")
	var ended atomic.Bool
	var children sync.WaitGroup
	defer children.Wait()
	children.Go(func() {
		defer ended.Store(true)
		for range 300 {
			_ = exec.CommandContext(t.Context(), "/no/such/program").Run() // the exec fails after the fork
		}
	})
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		for !ended.Load() {
			b, err := Open(path, Options{NoSync: true})
			if err != nil {
				t.Fatal(err)
			}
			if err := b.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if waited := time.Since(start); waited > 0 {
			t.Errorf("waited %v for the lock", waited)
		}
	})
}

func TestOpenRemovesLeftoverTemporaryFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s.db")
	if err := os.WriteFile(path+newSuffix+"123", []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	open(t, path)
	if m, _ := filepath.Glob(path + "*"); len(m) != 1 {
		t.Errorf("files %v", m)
	}
}

func TestSecondOpenReturnsErrBusy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "s.db")
		open(t, path)
		start := time.Now()
		if b, err := Open(path, Options{}); !errors.Is(err, ErrBusy) || !strings.Contains(err.Error(), path) {
			t.Errorf("second open: %v, %v", b, err)
		}
		if d := time.Since(start); d > lockTimeout {
			t.Errorf("it took %v", d)
		}
	})
}

func TestOpenRejectsForeignAndNewerFiles(t *testing.T) {
	dir := t.TempDir()
	if _, err := Open(filepath.Join(dir, "no", "s.db"), Options{}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("absent folder: %v", err)
	}
	foreign := filepath.Join(dir, "foreign.db")
	db, err := bbolt.Open(foreign, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	newer := filepath.Join(dir, "newer.db")
	b, err := Open(newer, Options{})
	if err != nil {
		t.Fatal(err)
	}
	err = b.db.Update(func(tx *bbolt.Tx) error {
		return tx.Bucket(bucketMeta).Put(keySchema, binary.BigEndian.AppendUint64(nil, schema+1))
	})
	if err = errors.Join(err, b.Close()); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		foreign: "not a store of weft",
		newer:   "use the version that wrote it",
	} {
		before, _ := os.ReadFile(path)
		if _, err := Open(path, Options{}); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
			t.Errorf("error %v, want one about %s with %q", err, path, want)
		}
		if after, _ := os.ReadFile(path); !bytes.Equal(before, after) {
			t.Errorf("%s was changed", path)
		}
	}
}

func TestOpenBootDiscardsFilesOfOtherBoots(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "run.db")
	if b, err := OpenBoot(path, "../x"); err == nil {
		_ = b.Close()
		t.Fatal("a boot ID that is a path was taken")
	}
	b, err := OpenBoot(path, "1111-aaaa")
	if err != nil {
		t.Fatal(err)
	}
	mustSet(t, b, "k", "v")
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	if b, err = OpenBoot(path, "1111-aaaa"); err != nil {
		t.Fatal(err)
	}
	if got := all(t, b); len(got) != 1 {
		t.Errorf("same boot: %v", got)
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	// The file of an older boot is torn, and never opened.
	if err := os.Truncate(filepath.Join(dir, "run-1111-aaaa.db"), 5000); err != nil {
		t.Fatal(err)
	}
	other := filepath.Join(dir, "weft.db")
	if err := os.WriteFile(other, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if b, err = OpenBoot(path, "2222-bbbb"); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = b.Close() }()
	if got := all(t, b); len(got) != 0 {
		t.Errorf("next boot: %v", got)
	}
	m, _ := filepath.Glob(dir + "/*")
	if d := cmp.Diff([]string{filepath.Join(dir, "run-2222-bbbb.db"), other}, m); d != "" {
		t.Errorf("files (-want +got):\n%s", d)
	}
}

// A canceled write does not fail the writes that share its commit, and 64 callers need far fewer than 64 commits per
// round.
func TestConcurrentWritesShareCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, filepath.Join(t.TempDir(), "s.db"))
		mustSet(t, b, "shared", "")
		var commits atomic.Int64
		slow := b.commit
		b.commit = func(f func(*bbolt.Tx) error) error {
			commits.Add(1)
			time.Sleep(time.Millisecond) // simulate the disk's latency
			return slow(f)
		}
		const callers, times = 64, 20
		var wg sync.WaitGroup
		for c := range callers {
			wg.Go(func() {
				for i := range times {
					if c%4 == 0 {
						gone, cancel := context.WithCancel(t.Context())
						time.AfterFunc(time.Duration(i)*50*time.Microsecond, cancel)
						if err := b.Set(gone, "shared", nil); err != nil && !errors.Is(err, context.Canceled) {
							t.Errorf("write that may be given up: %v", err)
						}
						cancel()
						continue
					}
					key := fmt.Sprintf("k-%d-%d", c, i)
					if err := b.Set(t.Context(), key, []byte(key)); err != nil {
						t.Error(err)
					}
					if r, err := b.Get(t.Context(), key); err != nil || string(r.Value) != key {
						t.Errorf("read back %v, %v", r, err)
					}
				}
			})
		}
		wg.Wait()
		if got, want := len(all(t, b)), callers*3/4*times+1; got != want {
			t.Errorf("%d records, want %d", got, want)
		}
		if n := commits.Load(); n > callers*times/4 {
			t.Errorf("%d writes took %d commits", callers*times, n)
		}
	})
}

// Every call returns when its context ends. Only writes that the writer has received are uncertain, and afterwards
// everything works again.
func TestBoltCallsHonorDeadlinesWhileDiskHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := open(t, filepath.Join(t.TempDir(), "s.db"))
		mustSet(t, b, "old", "")
		hung, release := make(chan struct{}), make(chan struct{})
		real := b.commit
		var once sync.Once
		b.commit = func(f func(*bbolt.Tx) error) error {
			err := real(f)
			once.Do(func() { close(hung); <-release })
			return err
		}
		within := func(d time.Duration) context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			t.Cleanup(cancel)
			return ctx
		}
		short := func() context.Context { return within(50 * time.Millisecond) }
		start := time.Now()
		err := b.Set(within(time.Second), "handed over", nil)
		if !errors.Is(err, ErrUncertain) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("first put: %v", err)
		}
		<-hung
		err = b.Set(short(), "waited", nil)
		if errors.Is(err, ErrUncertain) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("second put: %v", err)
		}
		if err := b.Delete(short(), "old"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("delete: %v", err)
		}
		if _, err := b.Get(short(), "old"); err != nil && !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("get: %v", err)
		}
		if d := time.Since(start); d > time.Second+3*50*time.Millisecond {
			t.Errorf("a call of 1 s and three of 50 ms took %v", d)
		}
		close(release)
		mustSet(t, b, "later", "")
		var keys []string
		for _, r := range all(t, b) {
			keys = append(keys, r.Key)
		}
		if d := cmp.Diff([]string{"handed over", "later", "old"}, keys); d != "" {
			t.Errorf("records (-want +got):\n%s", d)
		}
	})
}

// The writer must not touch the variables of a caller that has given up. The race detector checks that.
func TestAbandonedWriteCausesNoDataRace(t *testing.T) {
	b := open(t, filepath.Join(t.TempDir(), "s.db"))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	real, release := b.commit, make(chan struct{})
	b.commit = func(f func(*bbolt.Tx) error) error {
		// The writer has received the write by now. Cancel from a timer: a cancel after f would order the memory
		// accesses, and hide a data race.
		time.AfterFunc(50*time.Millisecond, cancel)
		return real(func(tx *bbolt.Tx) error {
			err := f(tx)
			<-release
			return err
		})
	}
	rev, err := b.Write(ctx, Batch{Set: []Record{{Key: "handed over"}}})
	close(release)
	if !errors.Is(err, ErrUncertain) || rev != 0 {
		t.Errorf("%d, %v", rev, err)
	}
	if list := all(t, b); len(list) > 1 {
		t.Errorf("%+v", list)
	}
}

func TestBboltPanicBecomesErrDamaged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s.db")
	b := open(t, path)
	b.commit = func(func(*bbolt.Tx) error) error { panic("page 7 is not a page") }
	for range 2 {
		if err := b.Set(t.Context(), "b", nil); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), path) {
			t.Errorf("put: %v", err)
		}
		b.commit = b.db.Update
	}
	if _, err := view(t.Context(), b, func(*bbolt.Bucket) (int, error) { panic("page 8") }); !errors.Is(err, ErrDamaged) {
		t.Errorf("view: %v", err)
	}
}

// The test flips bytes and truncates the file at sector boundaries. Either the file is rejected and left unchanged, or
// all records are as they were after the last or the previous transaction. (A crash in the middle of a commit leaves a
// bad meta page, and bbolt then uses the previous transaction.)
func TestCorruptFileIsRejectedOrReadConsistently(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "s.db")
	b, err := Open(path, Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	for i := range 400 {
		mustSet(t, b, fmt.Sprintf("key-%03d", i), strings.Repeat("value ", 5))
	}
	before := all(t, b)
	mustSet(t, b, "last", "one")
	want := all(t, b)
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	bad := filepath.Join(dir, "bad.db")
	refused, same, older := 0, 0, 0
	file, err := os.Create(bad)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	created, err := file.Stat()
	if err != nil {
		t.Fatal(err)
	}
	// The test overwrites the file in place and reuses its buffers, because allocating pages would cost more than
	// opening the file.
	after, flipped := make([]byte, len(good)+1), make([]byte, len(good))
	try := func(what string, content []byte) {
		if _, err := file.WriteAt(content, 0); err != nil {
			t.Fatal(err)
		}
		if err := file.Truncate(int64(len(content))); err != nil {
			t.Fatal(err)
		}
		b, err := Open(bad, Options{NoSync: true})
		if err != nil {
			refused++
			if !errors.Is(err, ErrDamaged) && !strings.Contains(err.Error(), "schema") || !strings.Contains(err.Error(), bad) {
				t.Fatalf("%s: error %v", what, err)
			}
			if n, err := file.ReadAt(after, 0); !errors.Is(err, io.EOF) || !bytes.Equal(after[:n], content) {
				t.Fatalf("%s: the refused file was changed (%v)", what, err)
			}
			if now, err := os.Stat(bad); err != nil || !os.SameFile(now, created) {
				t.Fatalf("%s: the refused file was replaced (%v)", what, err)
			}
			return
		}
		got := all(t, b)
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		switch {
		case slices.EqualFunc(got, want, sameRecord):
			same++
		case slices.EqualFunc(got, before, sameRecord):
			older++
		default:
			t.Fatalf("%s: opened with %d records, not what was written", what, len(got))
		}
	}
	flip := func(i int) {
		copy(flipped, good)
		flipped[i] ^= byte(1 + i%255)
		try(fmt.Sprintf("byte %d", i), flipped)
	}
	for i := 0; i < len(good); i += tiertest.Size(t, 13, 257) {
		flip(i)
	}
	const transactionID = 64 // the offset of the transaction ID in both meta pages, which the loop above skips if its step is large
	flip(transactionID)
	flip(os.Getpagesize() + transactionID)
	for n := 0; n < len(good); n += tiertest.Size(t, 1, 7) * 512 {
		try(fmt.Sprintf("cut at %d", n), good[:n])
	}
	t.Logf("%d refused, %d without effect, %d back by one transaction", refused, same, older)
	if refused == 0 || same == 0 || older == 0 || older > 200 {
		t.Error("that is not plausible")
	}
}

func sameRecord(a, b Record) bool {
	return a.Key == b.Key && a.Rev == b.Rev && bytes.Equal(a.Value, b.Value)
}

func TestCallsFailIfOpenFileIsTruncated(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "s.db")
	b, err := Open(path, Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	var many Batch
	for i := range 2000 {
		many.Set = append(many.Set, Record{Key: fmt.Sprintf("key-%04d", i), Value: bytes.Repeat([]byte("value "), 5)})
	}
	if _, err := b.Write(t.Context(), many); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, 8192); err != nil { // the rest of the memory map now faults
		t.Fatal(err)
	}
	if _, err := b.Get(t.Context(), "key-1000"); !errors.Is(err, ErrDamaged) {
		t.Errorf("get: %v", err)
	}
	if err := b.Set(t.Context(), "key-1000", nil); err == nil {
		t.Error("put succeeded")
	}
	_ = b.Close()
}

// The test kills a child process that writes as fast as it can. All writes that the child saw acknowledged are there
// afterwards.
func TestAcknowledgedWritesSurviveKill(t *testing.T) {
	t.Parallel()
	if path := os.Getenv("WEFT_TEST_CRASH"); path != "" {
		crashChild(path)
		return
	}
	path := filepath.Join(t.TempDir(), "s.db")
	acked := map[string]bool{}
	for round := range 5 {
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "WEFT_TEST_CRASH="+path, "WEFT_TEST_ROUND="+strconv.Itoa(round))
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		lines, n := bufio.NewScanner(out), 0
		for lines.Scan() {
			f := strings.Fields(lines.Text())
			switch f[0] {
			case "put":
				acked[f[1]] = true
			case "del":
				delete(acked, f[1])
			default:
				t.Fatalf("child says %q", lines.Text())
			}
			n++
			if n == 300+round*97 {
				_ = cmd.Process.Kill() // the loop goes on to read the rest of the pipe
			}
		}
		_ = cmd.Wait()
		b, err := Open(path, Options{})
		if err != nil {
			t.Fatal(err)
		}
		have := map[string]bool{}
		for _, r := range all(t, b) {
			have[r.Key] = true
		}
		for k := range acked {
			if !have[k] {
				t.Errorf("round %d: %s was acknowledged and is gone", round, k)
			}
		}
		for k := range have { // one write per writer may have landed without an acknowledgement
			acked[k] = true
		}
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if len(acked) < 500 {
		t.Errorf("only %d records were written", len(acked))
	}
}

func crashChild(path string) {
	b, err := Open(path, Options{})
	if err != nil {
		fmt.Println("error", err)
		return
	}
	var wg sync.WaitGroup
	for w := range 8 {
		wg.Go(func() {
			for i := range 100_000 {
				key := fmt.Sprintf("%s/%d/%d", os.Getenv("WEFT_TEST_ROUND"), w, i)
				if err := b.Set(context.Background(), key, []byte(key)); err != nil {
					fmt.Println("error", err)
					return
				}
				fmt.Println("put", key)
				if i%3 == 0 {
					fmt.Println("del", key) // from here on, the record may be gone
					if err := b.Delete(context.Background(), key); err != nil {
						fmt.Println("error", err)
						return
					}
				}
			}
		})
	}
	wg.Wait()
}
