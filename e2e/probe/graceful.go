//go:build e2e

package main

import (
	"context"
	"errors"
	"net"
	"os/signal"
	"syscall"
	"time"
)

// graceful serves TCP port 80 like serve, and shuts down like a web server: at SIGTERM it closes the port, and serves
// the open connections for the given time before it exits.
func graceful(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: probe graceful duration")
	}
	grace, err := time.ParseDuration(args[0])
	if err != nil {
		return err
	}
	stop, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	l, err := net.Listen("tcp", ":80")
	if err != nil {
		return err
	}
	context.AfterFunc(stop, func() { _ = l.Close() })
	if err := serveTCP(l); !errors.Is(err, net.ErrClosed) {
		return err
	}
	time.Sleep(grace)
	return nil
}
