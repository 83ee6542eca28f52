package engine

import (
	"context"
	"fmt"
	"net"
	"os"
	"syscall"
)

// RootlessProcess returns the process ID of the engine, if the calling user runs that engine in another
// user namespace. Otherwise, and after any error, it returns 0.
func (c Client) RootlessProcess(ctx context.Context) int {
	peer, err := listenerOf(ctx, c.Socket)
	if err != nil || int(peer.Uid) != os.Geteuid() {
		return 0
	}
	theirs, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/user", peer.Pid))
	if err != nil {
		return 0
	}
	ours, err := os.Readlink("/proc/self/ns/user")
	if err != nil || ours == theirs {
		return 0
	}
	return int(peer.Pid)
}

// listenerOf returns the process and the user that listen on a unix socket.
func listenerOf(ctx context.Context, socket string) (peer *syscall.Ucred, err error) {
	conn, err := (&net.Dialer{Timeout: headerTimeout}).DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	raw, err := conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return nil, err
	}
	read := func(fd uintptr) {
		peer, err = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	}
	if err := raw.Control(read); err != nil {
		return nil, err
	}
	return peer, err
}
