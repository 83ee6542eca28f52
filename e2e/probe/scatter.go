//go:build e2e

package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"
)

// These are the times that one round of scatter waits for connections and look-ups.
const (
	scatterOnce     = 1500 * time.Millisecond
	scatterRepeated = 50 * time.Millisecond
)

// scatter sends to all targets without regard to replies: by the routing table, and bound to each interface. Whoever
// watches at the targets sees what has left. With -repeat, it goes on until stdin closes.
func scatter(args []string, out io.Writer) error {
	fs := flag.NewFlagSet("scatter", flag.ContinueOnError)
	repeat := fs.Bool("repeat", false, "send until stdin closes")
	if err := fs.Parse(args); err != nil {
		return err
	}
	links, err := net.Interfaces()
	if err != nil {
		return err
	}
	devices := []string{""}
	for _, l := range links {
		if l.Flags&net.FlagLoopback == 0 {
			devices = append(devices, l.Name)
		}
	}
	if !*repeat {
		scatterRound(fs.Args(), devices, scatterOnce)
		return nil
	}
	stop := inputClosed()
	if _, err := fmt.Fprintln(out, "sending"); err != nil {
		return err
	}
	for start := time.Now(); time.Since(start) < 5*hangTimeout; {
		next := time.After(scatterRepeated)
		scatterRound(fs.Args(), devices, scatterRepeated)
		select {
		case <-stop:
			return nil
		case <-next:
		}
	}
	return fmt.Errorf("still sending after %v", 5*hangTimeout)
}

// scatterRound takes targets of the forms tcp/ADDRESS:PORT, udp/ADDRESS:PORT and dns/NAME. Errors are expected.
func scatterRound(targets, devices []string, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var sends sync.WaitGroup
	for _, target := range targets {
		proto, to, _ := strings.Cut(target, "/")
		if proto == "dns" {
			sends.Go(func() { _, _ = net.DefaultResolver.LookupHost(ctx, to+".") })
			continue
		}
		for _, device := range devices {
			sends.Go(func() { sendThrough(ctx, device, proto, to) })
		}
	}
	sends.Wait()
}

func sendThrough(ctx context.Context, device, proto, to string) {
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = syscall.BindToDevice(int(fd), device) })
	}}
	c, err := dialer.DialContext(ctx, proto, to)
	if err != nil {
		return
	}
	_, _ = io.WriteString(c, who)
	_ = c.Close()
}
