package kernel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"
	"unicode"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// Lock is held by the only process of an instance.
type Lock struct {
	l net.Listener // nil if another user's process prevents locking
}

// Close releases the lock for another process.
func (k *Lock) Close() {
	if k.l != nil {
		_ = k.l.Close()
	}
}

// Acquire makes this process the only one of its instance in the calling thread's network
// namespace, until the lock is closed or the process ends. An abstract socket holds the lock: it
// needs no directory that all wefts of a host can see, and leaves nothing behind. about describes
// this process to processes that start later.
//
// Any user on the host may bind that name. A user other than root cannot stop weft with it: then
// Acquire logs a warning and continues without a lock.
func Acquire(ctx context.Context, log logrus.FieldLogger, name, about string) (*Lock, error) {
	in, err := datapath.InstanceOf(name)
	if err != nil {
		return nil, err
	}
	// Lock the link group rather than the name: two names with the same hash must not run together.
	path := fmt.Sprintf("@weft/instance/%08x", in.Group)
	for last := false; ; last = true {
		l, err := (&net.ListenConfig{}).Listen(ctx, "unix", path)
		if err == nil {
			go serveDescription(l, about)
			return &Lock{l}, nil
		}
		if !errors.Is(err, unix.EADDRINUSE) {
			return nil, fmt.Errorf("lock instance %s: %w", in.Name, err)
		}
		holder, answers, root := holderOf(ctx, path)
		switch {
		case !answers && !last: // it was just ending
		case !root:
			log.WithField("socket", path).Warn("another user's process holds this instance's lock; continuing without it")
			return &Lock{}, nil
		default:
			return nil, fmt.Errorf("instance %s %w (%s)", in.Name, ErrAlreadyRunning, holder)
		}
	}
}

// ErrAlreadyRunning is wrapped if another process of the instance is running.
var ErrAlreadyRunning = errors.New("runs already on this host")

// serveDescription sends the description of this process to everyone who connects.
func serveDescription(l net.Listener, about string) {
	for {
		c, err := l.Accept()
		if err != nil {
			return // closed
		}
		_ = c.SetDeadline(time.Now().Add(lockAnswer))
		_, _ = io.WriteString(c, about)
		_ = c.Close()
	}
}

// lockAnswer limits the wait for the holder's description. Tests raise it.
var lockAnswer = time.Second

// holderOf describes the process that holds a lock. answers reports whether it sent a description, and root whether
// it runs as root or as weft's own user.
func holderOf(ctx context.Context, path string) (holder string, answers, root bool) {
	ctx, cancel := context.WithTimeout(ctx, lockAnswer)
	defer cancel()
	c, err := (&net.Dialer{}).DialContext(ctx, "unix", path)
	if err != nil {
		return "", false, false // bound but not listening: not weft
	}
	defer func() { _ = c.Close() }()
	raw, err := c.(*net.UnixConn).SyscallConn()
	if err != nil {
		return "", false, false
	}
	var who *unix.Ucred
	if cerr := raw.Control(func(fd uintptr) { who, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) }); cerr != nil || err != nil {
		return "", false, false
	}
	if who.Uid != 0 && int(who.Uid) != os.Geteuid() {
		return "", false, false
	}
	_ = c.SetDeadline(time.Now().Add(lockAnswer))
	text, _ := io.ReadAll(io.LimitReader(c, 200)) // a process that hangs says nothing
	about := strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, string(text))
	if who.Pid != 0 { // 0 is a process in a PID namespace that is not visible
		about = strings.TrimSuffix(fmt.Sprintf("process %d, %s", who.Pid, about), ", ")
	}
	return about, len(text) > 0, true
}
