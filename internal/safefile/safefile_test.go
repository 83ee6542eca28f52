package safefile

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestLockAndThatOfEarlierReleasesExcludeEachOther(t *testing.T) {
	path := t.TempDir()
	dir, err := os.Open(path)
	must(t, err)
	defer func() { _ = dir.Close() }()
	lockAsEarlier := func() error { return syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }

	lock, err := LockDir(path)
	must(t, err)
	if err := lockAsEarlier(); !errors.Is(err, syscall.EWOULDBLOCK) {
		t.Fatalf("an earlier release got %v, want a refusal", err)
	}
	inherited, err := syscall.Dup(int(lock.Files()[0].Fd()))
	must(t, err)
	defer func() { _ = syscall.Close(inherited) }()
	lock.Unlock()
	must(t, lockAsEarlier())
	if _, err := LockDir(path); !errors.Is(err, ErrLocked) {
		t.Errorf("got %v, want %v", err, ErrLocked)
	}
}

func TestFailedLockIsToldFromFileSystemWithoutLocks(t *testing.T) {
	for errno, want := range map[syscall.Errno]error{syscall.ENOLCK: nil, syscall.ENOSYS: nil, syscall.EIO: syscall.EIO} {
		if got := flockError("dir", errno); !errors.Is(got, want) {
			t.Errorf("%v: got %v, want %v", errno, got, want)
		}
	}
}

func TestWriteJSONReplacesLeftoverWithoutFollowingIt(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, WriteJSON("journal", 1))
	must(t, os.Symlink("other", "journal.new"))
	must(t, WriteJSON("journal", 2))
	text, err := os.ReadFile("journal")
	must(t, err)
	files, err := os.ReadDir(".")
	must(t, err)
	if string(text) != "2\n" || len(files) != 1 {
		t.Errorf("got %q and the files %v, want only the second journal", text, files)
	}
}
