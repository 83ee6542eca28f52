//go:build e2e

package main

import (
	"errors"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Package net has no SCTP. But a one-to-one SCTP socket (RFC 6458, section 4) is a stream socket, so net can read, write
// and accept on one that was opened here.

// sctpSocket opens a socket of the address's family, and returns the address in the kernel's form. An address without a
// host stands for all addresses of both families.
func sctpSocket(address string) (*os.File, unix.Sockaddr, error) {
	resolved, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, nil, err
	}
	ip := resolved.AddrPort().Addr().Unmap()
	family := unix.AF_INET6
	var sockaddr unix.Sockaddr = &unix.SockaddrInet6{Addr: ip.As16(), Port: resolved.Port}
	if ip.Is4() {
		family = unix.AF_INET
		sockaddr = &unix.SockaddrInet4{Addr: ip.As4(), Port: resolved.Port}
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, unix.IPPROTO_SCTP)
	if err != nil {
		return nil, nil, os.NewSyscallError("socket", err)
	}
	return os.NewFile(uintptr(fd), "sctp"), sockaddr, nil
}

// listenStream is net.Listen that also knows the protocol "sctp".
func listenStream(proto, address string) (net.Listener, error) {
	if proto != "sctp" {
		return net.Listen(proto, address)
	}
	socket, local, err := sctpSocket(address)
	if err != nil {
		return nil, err
	}
	defer func() { _ = socket.Close() }() // The listener has its own descriptor.
	if err := unix.Bind(int(socket.Fd()), local); err != nil {
		return nil, os.NewSyscallError("bind", err)
	}
	if err := unix.Listen(int(socket.Fd()), unix.SOMAXCONN); err != nil {
		return nil, os.NewSyscallError("listen", err)
	}
	return net.FileListener(socket)
}

// dialUntil is net.Dial with a deadline, and also knows the protocol "sctp".
func dialUntil(proto, address string, deadline time.Time) (net.Conn, error) {
	if proto != "sctp" {
		dialer := net.Dialer{Deadline: deadline}
		return dialer.Dial(proto, address)
	}
	socket, remote, err := sctpSocket(address)
	if err != nil {
		return nil, err
	}
	defer func() { _ = socket.Close() }() // The connection has its own descriptor.
	fd := int(socket.Fd())
	if err := unix.SetNonblock(fd, true); err != nil {
		return nil, err
	}
	if err := unix.Connect(fd, remote); err != nil && !errors.Is(err, unix.EINPROGRESS) {
		return nil, os.NewSyscallError("connect", err)
	}
	if err := awaitConnected(fd, deadline); err != nil {
		return nil, err
	}
	return net.FileConn(socket)
}

// awaitConnected waits for the result of a non-blocking connect.
func awaitConnected(fd int, deadline time.Time) error {
	for ready := 0; ready <= 0; {
		remaining := time.Until(deadline).Milliseconds()
		if remaining <= 0 {
			return os.ErrDeadlineExceeded
		}
		var err error
		ready, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, int(remaining))
		if err != nil && !errors.Is(err, unix.EINTR) {
			return os.NewSyscallError("poll", err)
		}
	}
	code, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR)
	if err == nil && code != 0 {
		err = unix.Errno(code)
	}
	return os.NewSyscallError("connect", err)
}
