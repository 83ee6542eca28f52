package ports

import (
	"fmt"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	// tcpFiles is the number of file descriptors of one proxied TCP connection: two sockets,
	// and for each direction the pipe that splice(2) needs.
	tcpFiles = 6
	// mostPassed limits the file descriptors of all proxies, whatever the process's limit: 4096
	// TCP connections.
	mostPassed = 4096 * tcpFiles
)

// files divides the process's file descriptors: one part for held ports, one for the proxies'
// connections, and a rest for everything else, without which no call could be answered. Clients
// determine the number of connections, so these must not use the other parts.
type files struct {
	limit int // of the process

	mu                  sync.Mutex
	held, mostHeld      int
	passed, mostPassed  int
	mostPassedOfOnePort int
}

// newFiles divides the process's limit. Go has raised it to the maximum at the start.
func newFiles() *files {
	var r unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &r); err != nil {
		r.Cur = 1024 // the usual default
	}
	limit := int(min(r.Cur, 1<<30))
	f := &files{limit: limit, mostPassed: min(limit/4, mostPassed)}
	f.mostPassedOfOnePort = f.mostPassed / 4
	f.mostHeld = limit - f.mostPassed - min(limit/4, 1024)
	return f
}

// room returns an error if n more ports cannot be held.
func (f *files) room(n int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if n <= f.mostHeld-f.held {
		return nil
	}
	return fmt.Errorf("at most %d ports can be held, %d are, and this needs %d more; publish fewer, or raise LimitNOFILE= of the engine and of containerd, which is %d",
		f.mostHeld, f.held, n, f.limit)
}

// hold counts n more held ports, or fewer if n is negative.
func (f *files) hold(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.held += n
}

// take lets a proxy open n files, if there are enough. ofPort counts the files of the port's proxy.
func (f *files) take(n int, ofPort *int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.passed+n > f.mostPassed || *ofPort+n > f.mostPassedOfOnePort {
		return false
	}
	f.passed += n
	*ofPort += n
	return true
}

// give reverses take.
func (f *files) give(n int, ofPort *int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.passed -= n
	*ofPort -= n
}

// full reports whether a port's proxy has as many files as one may have.
func (f *files) full(n int, ofPort *int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return *ofPort+n > f.mostPassedOfOnePort
}

// pass gives the files of one port's proxy to another's.
func (f *files) pass(n int, from, to *int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	*from -= n
	*to += n
}
