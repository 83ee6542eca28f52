//go:build e2e

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// hangTimeout limits every wait for an event that is expected to happen.
const hangTimeout = 2 * time.Minute

// inputClosed returns a channel that closes when stdin does.
func inputClosed() <-chan struct{} {
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		_, _ = io.Copy(io.Discard, os.Stdin)
	}()
	return closed
}

// answer is a probe server's reply, which the dialer prints.
type answer struct {
	Name string `json:"name,omitempty"` // host name of the server
	Src  string `json:"src,omitempty"`  // client's address as the server saw it
	Err  string `json:"err,omitempty"`
}

// serve listens on every "proto:port" or "proto:address:port" until it is stopped.
func serve(specs []string) error {
	if len(specs) == 0 {
		specs = []string{"tcp:80"}
	}
	// Process 1 of a container receives only signals that it handles. Without a handler, every
	// stop would last the engine's whole timeout.
	stop, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	done := make(chan error, len(specs))
	for _, s := range specs {
		proto, addr, ok := strings.Cut(s, ":")
		if !ok {
			return fmt.Errorf("serve %q: want proto:port", s)
		}
		if !strings.Contains(addr, ":") {
			addr = ":" + addr
		}
		if strings.HasPrefix(proto, "udp") {
			c, err := retryListen(func() (net.PacketConn, error) { return net.ListenPacket(proto, addr) })
			if err != nil {
				return err
			}
			go func() { done <- serveUDP(c) }()
			continue
		}
		l, err := retryListen(func() (net.Listener, error) { return listenStream(proto, addr) })
		if err != nil {
			return err
		}
		go func() { done <- serveTCP(l) }()
	}
	select {
	case err := <-done:
		return err
	case <-stop.Done():
		return nil
	}
}

// retryListen retries listen while the port is in use, because a check whether the port is free binds it for a moment.
func retryListen[T any](listen func() (T, error)) (T, error) {
	for start := time.Now(); ; {
		l, err := listen()
		if time.Since(start) > hangTimeout || !errors.Is(err, syscall.EADDRINUSE) {
			return l, err
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// who is the request to which a probe server replies with its name and the client's address.
const who = "who\n"

func reply(src net.Addr) []byte {
	name, _ := os.Hostname()
	a := answer{Name: name, Src: src.String()}
	if ap, err := netip.ParseAddrPort(src.String()); err == nil {
		a.Src = ap.Addr().Unmap().WithZone("").String()
	}
	b, _ := json.Marshal(a)
	return append(b, '\n')
}

// serveTCP answers every line with one line, so that a client can keep a connection open and check
// that it still works.
func serveTCP(l net.Listener) error {
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer func() { _ = c.Close() }()
			r := bufio.NewScanner(c)
			for r.Scan() {
				switch r.Text() { // Both modes last until the client closes the connection.
				case "sink":
					_, _ = io.Copy(sink{}, c)
					return
				case "back":
					// The client sends data only after this reply, so the scanner has not buffered any of it.
					_, _ = c.Write([]byte("\n"))
					_, _ = io.Copy(c, c)
					return
				}
				if _, err := c.Write(reply(c.RemoteAddr())); err != nil {
					return
				}
			}
		}()
	}
}

// sink reads data in large pieces. With io.Discard, the kernel would splice the data, unlike for a real program that
// reads it.
type sink struct{}

func (sink) Write(b []byte) (int, error) { return len(b), nil }

// ReadFrom implements io.ReaderFrom.
func (sink) ReadFrom(r io.Reader) (total int64, err error) {
	b := make([]byte, 256<<10)
	for {
		n, err := r.Read(b)
		total += int64(n)
		if err != nil {
			return total, err
		}
	}
}

func serveUDP(c net.PacketConn) error {
	buf := make([]byte, 2048)
	for {
		n, from, err := c.ReadFrom(buf)
		if err != nil {
			return err
		}
		// A datagram that is not a "who" request is a numbered datagram of the flow command, and is echoed unchanged.
		b := buf[:n]
		if bytes.Equal(b, []byte(who)) {
			b = reply(from)
		}
		_, _ = c.WriteTo(b, from) // A client without a route back must not end the server.
	}
}

// dial connects once and prints the reply, or the reason why none came.
func dial(args []string, out io.Writer) error {
	fs := flag.NewFlagSet("dial", flag.ContinueOnError)
	timeout := fs.Duration("timeout", time.Second, "for the whole exchange")
	wait := fs.Duration("wait", 0, "try again for this long until it works; each timeout doubles the next")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if fs.NArg() != 2 {
		return errors.New("usage: probe dial [-timeout D] [-wait D] tcp|udp[4|6]|sctp|broadcast address:port")
	}
	end := time.Now().Add(*wait)
	for {
		a, err := exchange(fs.Arg(0), fs.Arg(1), *timeout)
		if err == nil {
			return json.NewEncoder(out).Encode(a)
		}
		if time.Now().After(end) {
			return json.NewEncoder(out).Encode(answer{Err: errorWord(err)})
		}
		if errorWord(err) == "timeout" {
			*timeout = min(*timeout*2, hangTimeout/4) // double the timeout, because the machine may be slow
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func exchange(proto, addr string, timeout time.Duration) (answer, error) {
	var a answer
	end := time.Now().Add(timeout)
	if proto == "broadcast" {
		return exchangeBroadcast(addr, end)
	}
	c, err := dialUntil(proto, addr, end)
	if err != nil {
		return a, err
	}
	defer func() { _ = c.Close() }()
	if err := c.SetDeadline(end); err != nil {
		return a, err
	}
	if _, err := io.WriteString(c, who); err != nil {
		return a, err
	}
	line, err := bufio.NewReader(c).ReadBytes('\n')
	if err != nil {
		return a, err
	}
	return a, json.Unmarshal(line, &a)
}

// exchangeBroadcast sends a datagram to an IPv4 broadcast address, and returns the first reply from any address.
func exchangeBroadcast(addr string, end time.Time) (a answer, err error) {
	to, err := net.ResolveUDPAddr("udp4", addr)
	if err != nil {
		return a, err
	}
	c, err := net.ListenUDP("udp4", nil)
	if err != nil {
		return a, err
	}
	defer func() { _ = c.Close() }()
	if err := c.SetDeadline(end); err != nil {
		return a, err
	}
	if _, err := c.WriteTo([]byte(who), to); err != nil {
		return a, err
	}
	err = json.NewDecoder(c).Decode(&a)
	return a, err
}

// reportAnswer prints the line with which stream, silence and flow announce their first reply.
func reportAnswer(out io.Writer) { _, _ = io.WriteString(out, "answered\n") }

// stream keeps one TCP connection busy until stdin closes. It then prints the number of replies and the longest delay.
func stream(args []string, out io.Writer) error {
	if len(args) != 1 {
		return errors.New("usage: probe stream address:port")
	}
	c, err := net.DialTimeout("tcp", args[0], hangTimeout)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	stop, r := inputClosed(), bufio.NewReader(c)
	answers, longest := 0, time.Duration(0)
	for {
		start := time.Now()
		if err := c.SetDeadline(start.Add(hangTimeout)); err != nil {
			return err
		}
		if _, err := io.WriteString(c, who); err != nil {
			return fmt.Errorf("after %d answers: %w", answers, err)
		}
		if _, err := r.ReadBytes('\n'); err != nil {
			return fmt.Errorf("after %d answers: %w", answers, err)
		}
		answers++
		if answers == 1 {
			reportAnswer(out)
		}
		longest = max(longest, time.Since(start))
		select {
		case <-stop:
			_, err := fmt.Fprintf(out, "%d %d\n", answers, longest.Milliseconds())
			return err
		case <-time.After(pace):
		}
	}
}

// silence keeps one TCP connection busy. After stdin has closed, it waits for three seconds without a reply. It fails
// if the replies go on, or if the connection breaks.
func silence(args []string, out io.Writer) error {
	if len(args) != 1 {
		return errors.New("usage: probe silence address:port")
	}
	c, err := net.DialTimeout("tcp", args[0], hangTimeout)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	var answers atomic.Int64
	broke := make(chan error, 1)
	go func() {
		r := bufio.NewReader(c)
		for {
			_, err := io.WriteString(c, who)
			if err == nil {
				_, err = r.ReadBytes('\n')
			}
			if err != nil {
				broke <- err
				return
			}
			if answers.Add(1) == 1 {
				reportAnswer(out)
			}
			time.Sleep(pace)
		}
	}()
	<-inputClosed()
	for start := time.Now(); time.Since(start) < hangTimeout; {
		before := answers.Load()
		select {
		case err := <-broke:
			return err
		case <-time.After(3 * time.Second):
		}
		if answers.Load() == before {
			return nil
		}
	}
	return fmt.Errorf("the connection goes on after %d answers", answers.Load())
}

// pace is the time between two messages of stream, silence and flow.
const pace = 20 * time.Millisecond

// flow sends a numbered datagram every 20 ms, which the server returns, until stdin closes. It
// prints how many it sent, how many did not return, and the longest run of those in milliseconds.
func flow(args []string, out io.Writer) error {
	if len(args) != 1 {
		return errors.New("usage: probe flow address:port")
	}
	c, err := net.Dial("udp", args[0])
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	stop := inputClosed()
	var mu sync.Mutex
	var back []bool
	go func() {
		buf := make([]byte, 64)
		var first sync.Once
		for {
			n, err := c.Read(buf)
			if errors.Is(err, net.ErrClosed) {
				return
			}
			// Ignore read errors: they are ICMP errors from routers or the other host, and concern one datagram.
			if i, err := strconv.Atoi(string(buf[:n])); err == nil {
				first.Do(func() { reportAnswer(out) })
				mu.Lock()
				if i < len(back) {
					back[i] = true
				}
				mu.Unlock()
			}
		}
	}()
	// next sends a datagram, waits for the time of the next one, and returns how many it has sent.
	tick := time.NewTicker(pace)
	defer tick.Stop()
	next := func() int {
		mu.Lock()
		back = append(back, false)
		sent := len(back)
		mu.Unlock()
		_, _ = c.Write(strconv.AppendInt(nil, int64(sent-1), 10)) // a failed write counts as lost
		<-tick.C
		return sent
	}
	counted := 0
	for sending := true; sending; {
		counted = next()
		select {
		case <-stop:
			sending = false
		default:
		}
	}
	// A datagram counts as lost when 50 later ones have returned before it. The datagrams sent for that purpose are not
	// counted.
	settled := func() bool {
		mu.Lock()
		defer mu.Unlock()
		later := slices.DeleteFunc(slices.Clone(back[counted:]), func(returned bool) bool { return !returned })
		return !slices.Contains(back[:counted], false) || len(later) >= 50
	}
	for start := time.Now(); !settled() && time.Since(start) < hangTimeout; {
		next()
	}
	mu.Lock()
	defer mu.Unlock()
	var lost, run, longest int
	for _, b := range back[:counted] {
		run++
		if b {
			run = 0
		} else {
			lost++
		}
		longest = max(longest, run)
	}
	_, err = fmt.Fprintf(out, "%d %d %d\n", counted, lost, (time.Duration(longest) * pace).Milliseconds())
	return err
}

// send sends as much as a connection accepts, for some time or until stdin closes, and prints the bytes per second. A
// server of the probe accepts the data after a line that requests it.
func send(args []string, out io.Writer) error {
	if len(args) != 1 && len(args) != 2 {
		return errors.New("usage: probe send address:port [duration]")
	}
	var stop <-chan struct{}
	d := time.Duration(math.MaxInt64)
	if len(args) == 1 {
		stop = inputClosed()
	} else {
		var err error
		if d, err = time.ParseDuration(args[1]); err != nil {
			return err
		}
	}
	c, err := net.DialTimeout("tcp", args[0], hangTimeout)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	// Turn lingering off, or the kernel would go on sending buffered data after the program has ended.
	if err := c.(*net.TCPConn).SetLinger(0); err != nil {
		return err
	}
	if _, err := io.WriteString(c, "sink\n"); err != nil {
		return err
	}
	block := make([]byte, 256<<10)
	start, total := time.Now(), 0
	for sending := true; sending && time.Since(start) < d; {
		select {
		case <-stop:
			sending = false
		default:
		}
		if err := c.SetWriteDeadline(time.Now().Add(hangTimeout)); err != nil {
			return err
		}
		n, err := c.Write(block)
		if err != nil {
			return err
		}
		total += n
	}
	_, err = fmt.Fprintf(out, "%.0f\n", float64(total)/time.Since(start).Seconds())
	return err
}

// rounds sends requests to a server for some time, each after the previous reply, and prints the replies per second. It
// uses UDP, or one TCP connection.
func rounds(args []string, out io.Writer) error {
	proto := "udp"
	if len(args) == 3 && args[0] == "-tcp" {
		proto, args = "tcp", args[1:]
	}
	if len(args) != 2 {
		return errors.New("usage: probe rounds [-tcp] address:port duration")
	}
	d, err := time.ParseDuration(args[1])
	if err != nil {
		return err
	}
	c, err := net.DialTimeout(proto, args[0], hangTimeout)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	question, buf := []byte("1"), make([]byte, 64)
	if proto == "tcp" {
		question = []byte("back\n") // After this line, the server echoes everything.
	}
	start, total := time.Now(), 0
	for ; time.Since(start) < d; total++ {
		if err := c.SetDeadline(time.Now().Add(hangTimeout)); err != nil {
			return err
		}
		if _, err := c.Write(question); err != nil {
			return err
		}
		if _, err := c.Read(buf); err != nil {
			return err
		}
		question = []byte("1")
	}
	_, err = fmt.Fprintf(out, "%.0f\n", float64(total)/time.Since(start).Seconds())
	return err
}

// calls makes one TCP connection after another for some time, sends one request on each, and prints the replies per
// second.
func calls(args []string, out io.Writer) error {
	if len(args) != 2 {
		return errors.New("usage: probe calls address:port duration")
	}
	d, err := time.ParseDuration(args[1])
	if err != nil {
		return err
	}
	start, total := time.Now(), 0
	for ; time.Since(start) < d; total++ {
		if err := call(args[0]); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintf(out, "%.0f\n", float64(total)/time.Since(start).Seconds())
	return err
}

// call sends one request on a new connection. It ends with a reset, so that no port stays in TIME-WAIT.
func call(addr string) error {
	c, err := net.DialTimeout("tcp", addr, hangTimeout)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	if err := errors.Join(c.(*net.TCPConn).SetLinger(0), c.SetDeadline(time.Now().Add(hangTimeout))); err != nil {
		return err
	}
	if _, err := io.WriteString(c, who); err != nil {
		return err
	}
	_, err = c.Read(make([]byte, 128))
	return err
}

// free reports whether a program could listen on proto and address now.
func free(args []string, out io.Writer) error {
	if len(args) != 2 {
		return errors.New("usage: probe free tcp|udp|sctp address:port")
	}
	var c io.Closer
	var err error
	if strings.HasPrefix(args[0], "udp") {
		c, err = net.ListenPacket(args[0], args[1])
	} else {
		c, err = listenStream(args[0], args[1])
	}
	if err != nil {
		return json.NewEncoder(out).Encode(answer{Err: errorWord(err)})
	}
	return c.Close()
}

// errorWord returns the word that tests use for an error.
func errorWord(err error) string {
	var dns *net.DNSError
	var ne net.Error
	switch {
	case errors.As(err, &dns) && !dns.Timeout():
		return "no such name"
	case errors.As(err, &ne) && ne.Timeout():
		return "timeout"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "refused"
	case errors.Is(err, syscall.ENETUNREACH), errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.EADDRNOTAVAIL):
		return "unreachable"
	case errors.Is(err, syscall.EMSGSIZE):
		return "too long"
	case errors.Is(err, syscall.EADDRINUSE):
		return "in use"
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
		return "reset"
	}
	return err.Error()
}
