//go:build e2e

package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// sweep dials all targets at once, and prints a JSON array with the reply of each, or the reason why none came.
func sweep(args []string, out io.Writer) error {
	fs := flag.NewFlagSet("sweep", flag.ContinueOnError)
	timeout := fs.Duration("timeout", time.Second, "for each target")
	if err := fs.Parse(args); err != nil {
		return err
	}
	replies := make([]answer, fs.NArg())
	var dials sync.WaitGroup
	for i, target := range fs.Args() {
		proto, to, ok := strings.Cut(target, "/")
		if !ok {
			return fmt.Errorf("sweep %q: want tcp/ADDRESS:PORT or udp/ADDRESS:PORT", target)
		}
		dials.Go(func() {
			reply, err := exchange(proto, to, *timeout)
			if err != nil {
				reply = answer{Err: errorWord(err)}
			}
			replies[i] = reply
		})
	}
	dials.Wait()
	return json.NewEncoder(out).Encode(replies)
}
