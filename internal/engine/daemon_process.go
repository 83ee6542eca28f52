package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// clockTick is the unit of times in /proc.
const clockTick = 10 * time.Millisecond

// respondingProcess returns the ID of the process that responds to a request on a socket. That need not be the
// socket's peer: with socket activation, the peer is systemd.
func respondingProcess(ctx context.Context, socket string) (int, error) {
	dialer := net.Dialer{Timeout: headerTimeout, Control: passCredentials}
	conn, err := dialer.DialContext(ctx, "unix", socket)
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // Closing ends the read below.
	defer stop()
	if err := conn.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return 0, err
	}
	if _, err := io.WriteString(conn, "HEAD /_ping HTTP/1.0\r\n\r\n"); err != nil {
		return 0, err
	}
	control := make([]byte, syscall.CmsgSpace(syscall.SizeofUcred))
	_, size, _, _, err := conn.(*net.UnixConn).ReadMsgUnix(make([]byte, 4096), control)
	if err != nil {
		return 0, explainTimeout(cmp.Or(ctx.Err(), err))
	}
	messages, err := syscall.ParseSocketControlMessage(control[:size])
	if err != nil {
		return 0, err
	}
	for _, m := range messages {
		if sender, err := syscall.ParseUnixCredentials(&m); err == nil && sender.Pid != 0 {
			return int(sender.Pid), nil
		}
	}
	return 0, errors.New("dockerd is in another PID namespace; run this on Docker's host")
}

// passCredentials makes the kernel name the sender of all data that a socket receives.
func passCredentials(_, _ string, raw syscall.RawConn) error {
	var optionErr error
	err := raw.Control(func(fd uintptr) {
		optionErr = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_PASSCRED, 1)
	})
	return errors.Join(err, optionErr)
}

// process is the directory of a process in /proc.
type process string

// list reads a file whose entries end with NUL.
func (p process) list(name string) ([]string, error) {
	text, err := os.ReadFile(filepath.Join(string(p), name))
	return strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00"), err
}

// locate returns the path at which the caller finds a file of the process, which may have other mounts. A caller
// without access to those gets the path in its own.
func (p process) locate(path string) string {
	if !filepath.IsAbs(path) {
		return string(p) + "/cwd/" + path // filepath.Join would cancel cwd against a leading "..".
	}
	root := filepath.Join(string(p), "root")
	if _, err := os.Stat(root); err != nil {
		return path
	}
	return root + path
}

// startedBy returns the time at which the process started, or up to about a second more.
func (p process) startedBy() (time.Time, error) {
	const startField = 19 // starttime in proc_pid_stat(5), counted from the field after the name
	own, err := os.ReadFile(filepath.Join(string(p), "stat"))
	if err != nil {
		return time.Time{}, err
	}
	system, err := os.ReadFile(filepath.Join(filepath.Dir(string(p)), "stat"))
	if err != nil {
		return time.Time{}, err
	}
	afterName := strings.LastIndex(string(own), ")") + 1
	fields := strings.Fields(string(own[afterName:]))
	if len(fields) <= startField {
		return time.Time{}, fmt.Errorf("%s/stat: no start time", p)
	}
	ticks, err := strconv.ParseInt(fields[startField], 10, 64)
	if err != nil {
		return time.Time{}, err
	}
	_, rest, _ := strings.Cut(string(system), "\nbtime ")
	var boot int64
	if _, err := fmt.Sscan(rest, &boot); err != nil {
		return time.Time{}, fmt.Errorf("read the boot time: %w", err)
	}
	// The kernel rounds both numbers down.
	return time.Unix(boot+1, 0).Add(time.Duration(ticks+1) * clockTick), nil
}
