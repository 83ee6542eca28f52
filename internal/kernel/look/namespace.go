package look

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// Place is a network namespace.
type Place struct {
	file *os.File
	info os.FileInfo
}

// Here returns the network namespace of the calling thread. The caller closes it.
func Here() (*Place, error) { return open("/proc/thread-self/ns/net") }

// Of returns the network namespace of a process. The caller closes it.
func Of(pid int) (*Place, error) { return open(fmt.Sprintf("/proc/%d/ns/net", pid)) }

func open(path string) (*Place, error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrPermission) {
		return nil, errors.New("enter a container's network: not permitted; run this as root")
	}
	if err != nil {
		return nil, fmt.Errorf("open network namespace: %w", err)
	}
	info, err := f.Stat()
	if err != nil {
		_ = f.Close() // read-only
		return nil, fmt.Errorf("read network namespace: %w", err)
	}
	return &Place{file: f, info: info}, nil
}

// Close releases the handle of the namespace.
func (p *Place) Close() { _ = p.file.Close() } // read-only

// Same reports whether two places are one namespace.
func (p *Place) Same(q *Place) bool { return os.SameFile(p.info, q.info) }

// Do runs f in the namespace. f must start no goroutine that needs it.
func (p *Place) Do(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // not unlocked: the thread ends with the goroutine
		if err := unix.Setns(int(p.file.Fd()), unix.CLONE_NEWNET); err != nil {
			done <- fmt.Errorf("enter network namespace: %w", err)
			return
		}
		done <- f()
	}()
	return <-done
}
