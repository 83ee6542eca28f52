package ledgertest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// slowRequest stalls each request of one host until another host has made all its calls in the same network. Only the
// request that creates an address may hold others up.
func (x suite) slowRequest() {
	t := x.t
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Timeout)
	defer cancel()
	s := Start(t, x.emulate(t))
	before := s.Dump()
	allCalls := func(host string) {
		q := ipamapi.Request{Host: host, Key: "k", Subnet: x.Lab}
		do := func(call Call) ipamapi.Answer {
			a, err := call(s.Backend, ctx, q)
			if err != nil {
				t.Errorf("%+v: %v", q, err)
			}
			return a
		}
		q.Network = do(Network).Network
		q.Address = do(Take).Address
		for _, call := range []Call{Bind, List, Give, Release} {
			do(call)
		}
	}
	var stalled atomic.Bool
	s.delay.Store(new(func(r *http.Request) {
		if r.Method != http.MethodPost && stalled.CompareAndSwap(false, true) {
			allCalls("fast")
			stalled.Store(false)
		}
	}))
	allCalls("slow")
	s.Has(before)
}

// sameAddress has several hosts request one address at once.
func (x suite) sameAddress() {
	t := x.t
	s := Start(t, x.emulate(t))
	n := s.Must(Network, ipamapi.Request{Host: "a", Key: "n", Subnet: x.Lab})
	var writes, granted atomic.Int32
	s.delay.Store(new(func(r *http.Request) {
		if r.Method == http.MethodPost {
			writes.Add(1)
		}
	}))
	var hosts sync.WaitGroup
	for i := range 8 {
		hosts.Go(func() {
			_, err := s.Take(t.Context(), ipamapi.Request{Host: fmt.Sprint(i), Key: "k", Network: n.Network, Address: Nth(x.Lab, 9)})
			if err == nil {
				granted.Add(1)
			} else if !errors.As(err, new(server.Refusal)) {
				t.Error(err)
			}
		})
	}
	hosts.Wait()
	if writes.Load() != 1 || granted.Load() != 1 {
		t.Errorf("the address was written %d times and granted %d times", writes.Load(), granted.Load())
	}
}
