// Package waittest is for tests that wait: for a condition, for leases to end, for other processes, for the kernel.
//
// It owns the one polling loop of all tests, how many of a package's parallel tests run at a time, and where their
// files are. It is never imported outside tests. Entry points: [Until] and [For] wait for a condition, [Run] is for
// TestMain, [Memory] for files in memory, [Start] for processes that must not outlive the test binary, and [Output]
// for loggers that may outlive a test.
package waittest

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"testing"
)

// maxParallel is how many tests run at once.
const maxParallel = 8

const sharedMemory = "/dev/shm"

// Run is m.Run with more parallel tests than processors, unless -parallel is set. Temporary files are in memory,
// unless TMPDIR is set or the run measures something: that many concurrent writers would wait for the disk longer
// than a call may take. They also stay on the disk if /dev/shm is noexec, as in a container: some are programs.
func Run(m *testing.M) int {
	flag.Parse()
	if os.Getenv("TMPDIR") == "" && flag.Lookup("test.bench").Value.String() == "" && allowsExec(sharedMemory) {
		if dir, remove := Memory(); dir != "" {
			defer remove()
			_ = os.Setenv("TMPDIR", dir) // Setenv cannot fail for a path.
		}
	}
	if parallel := flag.Lookup("test.parallel").Value; parallel.String() == strconv.Itoa(runtime.GOMAXPROCS(0)) {
		_ = parallel.Set(strconv.Itoa(maxParallel)) // Set cannot fail for a number.
	}
	return m.Run()
}

// allowsExec reports whether dir exists on a mount without the option noexec.
func allowsExec(dir string) bool {
	var fs syscall.Statfs_t
	err := syscall.Statfs(dir, &fs)
	return err == nil && fs.Flags&syscall.MS_NOEXEC == 0 // ST_NOEXEC has the same value.
}

// Memory creates a directory in memory, and returns it with a function that deletes it. dir is empty if that is not
// possible. The name is short, because a socket's path is limited to 107 bytes. Directories of killed runs are
// deleted first.
func Memory() (dir string, remove func()) {
	return claimDirectory(sharedMemory)
}

// claimDirectory is [Memory] in the directory root.
func claimDirectory(root string) (dir string, remove func()) {
	left, _ := filepath.Glob(filepath.Join(root, "w-*")) // Glob fails only for a malformed pattern.
	for _, dir := range left {
		if remove := claim(dir); remove != nil {
			remove()
		}
	}
	for i := range 100 {
		dir := filepath.Join(root, "w-"+strconv.Itoa(i))
		if err := os.Mkdir(dir, 0o700); err != nil {
			continue
		}
		if remove := claim(dir); remove != nil {
			return dir, remove
		}
	}
	return "", nil
}

// claim locks a directory until this process exits, and returns a function that deletes it, or nil if another
// process holds the lock.
func claim(dir string) (remove func()) {
	f, err := os.Open(dir)
	if err != nil {
		return nil
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	locked, _ := f.Stat()
	if there, _ := os.Lstat(dir); err != nil || !os.SameFile(locked, there) { // Another process holds the lock, or has deleted the directory meanwhile.
		_ = f.Close()
		return nil
	}
	return func() {
		_ = os.RemoveAll(dir)
		_ = f.Close()
	}
}

// Start starts a process that the kernel kills if the test binary is killed. If within is not nil, it wraps the start,
// for example to enter a namespace. done is closed when the process has ended.
//
// The kernel also kills the process if the thread that started it ends, and Go ends threads that were in another
// namespace. So Start keeps its thread locked until the process ends.
func Start(cmd *exec.Cmd, within func(start func())) (done chan struct{}, err error) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
	if within == nil {
		within = func(start func()) { start() }
	}
	done = make(chan struct{})
	started := make(chan error, 1)
	go func() {
		defer close(done)
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := error(nil)
		within(func() { err = cmd.Start() })
		started <- err
		if err == nil {
			_ = cmd.Wait() // The process is usually killed, so its error is ignored.
		}
	}()
	select {
	case err = <-started:
	case <-done: // The function within has ended the goroutine, as t.Fatal does.
		err = errors.New("not started")
	}
	return done, err
}
