//go:build e2e

package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"
)

// requests opens 20 connections a second until stdin closes. Each sends one request at once and another after a second.
// It prints how many connections had each result: "ok", or the word for their error.
func requests(args []string, out io.Writer) error {
	if len(args) != 1 {
		return errors.New("usage: probe requests address:port")
	}
	var mu sync.Mutex
	var open sync.WaitGroup
	results := map[string]int{}
	connect := func() {
		result := "ok"
		if err := requestTwice(args[0]); err != nil {
			result = errorWord(err)
		}
		mu.Lock()
		defer mu.Unlock()
		results[result]++
	}
	if err := call(args[0]); err != nil {
		return err
	}
	reportAnswer(out)
	stop, tick := inputClosed(), time.Tick(time.Second/20)
	for {
		select {
		case <-tick:
			open.Go(connect)
		case <-stop:
			open.Wait()
			return json.NewEncoder(out).Encode(results)
		}
	}
}

func requestTwice(addr string) error {
	c, err := net.DialTimeout("tcp4", addr, hangTimeout)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	if err := request(c); err != nil {
		return err
	}
	time.Sleep(time.Second)
	return request(c)
}

// request sends a request to a probe server, and waits for the reply.
func request(c net.Conn) error {
	if err := c.SetDeadline(time.Now().Add(hangTimeout)); err != nil {
		return err
	}
	if _, err := io.WriteString(c, who); err != nil {
		return err
	}
	_, err := bufio.NewReader(c).ReadBytes('\n')
	return err
}

// samePort sends a request to each address in turn, all from one source port. The earlier connections stay open.
func samePort(addrs []string) error {
	const port = 20000 // below the ephemeral ports
	dialer := net.Dialer{Timeout: hangTimeout, LocalAddr: &net.TCPAddr{Port: port}, Control: reuseAddress}
	for _, addr := range addrs {
		c, err := dialer.Dial("tcp4", addr)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		if err := request(c); err != nil {
			return err
		}
	}
	return nil
}

func reuseAddress(_, _ string, c syscall.RawConn) error {
	var optionErr error
	err := c.Control(func(fd uintptr) {
		optionErr = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	})
	return errors.Join(err, optionErr)
}
