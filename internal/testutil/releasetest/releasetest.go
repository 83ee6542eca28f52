// Package releasetest builds earlier releases, for tests that upgrade a host, or have hosts of two releases in
// one cluster.
//
// It owns the programs that it built, and keeps them in WEFT_CACHE, like hack/engine.sh. It is never imported outside
// tests. Entry points: [Build] for the program, [Bundle] for what `docker plugin create` takes. Each build takes about a
// minute, so a test that asks for another release than [Last] runs only with the nightly cases.
//
// A copy of the project without that part of its history cannot build them. Tests are then skipped with a message. With
// REQUIRE_HISTORY=1 in the environment, they fail instead.
package releasetest

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

const (
	// Last is the last release, 1.4.0. The source can have the same number, so tell them apart by the commit.
	Last = "c970f303"
	// FourthStable is release 1.3.0.
	FourthStable = "9c8e5143"
	// ThirdStable is release 1.2.0.
	ThirdStable = "e2dd924e"
	// SecondStable is release 1.1.0.
	SecondStable = "2f853fcc"
	// FirstStable is release 1.0.0.
	FirstStable = "0bd4ab39"
)

// ForEach runs test as a parallel subtest for each commit.
func ForEach(t *testing.T, test func(t *testing.T, commit string), commits ...string) {
	t.Helper()
	for _, commit := range commits {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			test(t, commit)
		})
	}
}

// Build returns the program `weft` of a commit. Only the first call on a machine builds it, in about a minute, so
// the test is left to make test-all.
func Build(tb testing.TB, commit string) (program string) {
	tb.Helper()
	tiertest.OnlyAll(tb, "builds an earlier release")
	return filepath.Join(Bundle(tb, commit), "rootfs", "weft")
}

// Bundle returns the plugin of a commit: a directory with config.json and rootfs/. Several tests may share it, so
// callers must not write to it.
func Bundle(tb testing.TB, commit string) (dir string) {
	tb.Helper()
	commit = fullHash(tb, commit)
	if !strings.HasPrefix(commit, Last) {
		tiertest.OnlyNightly(tb, "builds release "+commit[:len(Last)])
	}
	cache := os.Getenv("WEFT_CACHE")
	if cache == "" {
		netnstest.NeedRoot(tb)
		cache = "/var/cache/weft"
	}
	path := filepath.Join(cache, "plugin-"+commit[:12])
	if err := errors.Join(os.MkdirAll(cache, 0o755), once(path, func(dir string) error {
		tb.Logf("building %s", path)
		return build(dir, commit)
	})); err != nil {
		tb.Fatalf("build the plugin of commit %s: %v", commit, err)
	}
	return path
}

// Source returns a temporary directory with the files of a commit.
func Source(tb testing.TB, commit string) (dir string) {
	tb.Helper()
	const script = `set -eu
git -C "$(git rev-parse --show-toplevel)" archive -o "$1/source.tar" "$2"
tar -xf "$1/source.tar" -C "$1"`
	dir = tb.TempDir()
	out, err := exec.Command("sh", "-c", script, "sh", dir, fullHash(tb, commit)).CombinedOutput()
	if err != nil {
		tb.Fatalf("unpack commit %s: %v: %s", commit, err, out)
	}
	return dir
}

// fullHash returns the full hash of a commit. It ends the test if the history lacks the commit.
func fullHash(tb testing.TB, commit string) string {
	tb.Helper()
	full, err := exec.Command("git", "rev-parse", "--verify", "--end-of-options", commit+"^{commit}").CombinedOutput()
	if err != nil {
		if os.Getenv("REQUIRE_HISTORY") == "1" {
			tb.Fatalf("needs commit %s, and this copy was to have all: %v: %s", commit, err, full)
		}
		tb.Skipf("needs commit %s, which this copy of the project lacks (git fetch --unshallow gets it): %s", commit, full)
	}
	return strings.TrimSpace(string(full))
}

// once creates a missing file or directory, safely across concurrent processes. f works in a temporary directory
// and leaves its result there under the base name of path, so an interrupted run never looks finished.
func once(path string, f func(dir string) error) error {
	lock, err := os.OpenFile(path+".lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // Closing the file releases the lock.
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	dir := path + ".unfinished"
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755)); err != nil {
		return err
	}
	if err := f(dir); err != nil {
		return err // The temporary directory is kept for debugging.
	}
	return errors.Join(os.Rename(filepath.Join(dir, filepath.Base(path)), path), os.RemoveAll(dir))
}

// build runs make plugin on a commit's files, and leaves the result in dir.
func build(dir, commit string) error {
	const script = `set -eu
top=$(git rev-parse --show-toplevel)
git -C "$top" archive -o "$1/source.tar" "$2"
mkdir "$1/source"
tar -xf "$1/source.tar" -C "$1/source"
make -C "$1/source" plugin VERSION="$2" COMMIT="$2" ARCH="$3"
mv "$1/source/build/plugin" "$1/plugin-$2"`
	cmd := exec.Command("sh", "-c", script, "sh", dir, commit[:12], runtime.GOARCH)
	// The inner make must not inherit the flags of the make that runs this test.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "MAKE") || strings.HasPrefix(v, "MFLAGS=")
	})
	if out, err := cmd.CombinedOutput(); err != nil {
		return errors.New(err.Error() + ": " + string(out[max(0, len(out)-2000):]))
	}
	return nil
}
