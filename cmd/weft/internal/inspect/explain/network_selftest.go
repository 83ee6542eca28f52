package explain

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/daemon/selftest"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/supervise"
)

// networkTrial is the self-test of one network with a temporary endpoint.
type networkTrial struct {
	network string
	trial   selftest.Trial
	ns      *nettrace.Namespace // the namespace that holds the endpoint's interface
	mtu     int
	rows    [][]string
	ok      bool
}

// Try creates a temporary endpoint on each network, waits for the endpoints of other hosts, pings every target, and
// removes the endpoints. call sends a request to the plugin. For each network, the rows hold the target, its address,
// the size in bytes and the result. ok is false if a reply is missing.
func Try(ctx context.Context, call func(req selftest.Request, into any) error, networks []string, wait time.Duration) (rows [][][]string, ok bool) {
	list := make([]networkTrial, len(networks))
	step := progress.Begin(ctx, "creating the endpoints")
	defer step.End()
	for i, n := range networks {
		if ctx.Err() != nil {
			break
		}
		step.Update("[%d/%d] creating an endpoint", i+1, len(list))
		t := &list[i]
		t.network, t.ok = n, true
		if err := call(selftest.Request{Network: n}, &t.trial); err != nil {
			t.failed(err)
		} else if err := t.createNamespace(); err != nil {
			t.failed(err)
		}
	}
	step.Update("waiting %v for the endpoints of other hosts", wait)
	supervise.Sleep(ctx, wait)
	ok = true
	for i := range list {
		step.Update("[%d/%d] pinging from an endpoint", i+1, len(list))
		t := &list[i]
		if t.ns != nil {
			if ctx.Err() == nil {
				t.pingAll(ctx, call)
			}
			t.ns.Close()
		}
		if t.trial.Endpoint != "" {
			if err := call(selftest.Request{Endpoint: t.trial.Endpoint, End: true}, &struct{}{}); err != nil {
				t.failed(err)
			}
		}
		rows, ok = append(rows, t.rows), ok && t.ok
	}
	return rows, ok
}

func (t *networkTrial) failed(err error) {
	t.rows, t.ok = append(t.rows, []string{"-", "-", "-", err.Error()}), false
}

// createNamespace puts the endpoint's interface into a namespace of its own.
func (t *networkTrial) createNamespace() error {
	ns, err := nettrace.NewNamespace()
	if err != nil {
		return err
	}
	if t.mtu, err = ns.Adopt(t.trial.Link, t.trial.Addrs); err != nil {
		ns.Close()
		return err
	}
	t.ns = ns
	return nil
}

// pingAll pings all targets concurrently, so that their timeouts do not add up.
func (t *networkTrial) pingAll(ctx context.Context, call func(req selftest.Request, into any) error) {
	var others []selftest.Contact
	if err := call(selftest.Request{Network: t.network, Endpoint: t.trial.Endpoint}, &others); err != nil {
		t.failed(err)
		return
	}
	answers := make([][][]string, len(others))
	lost := make([]bool, len(others))
	var all sync.WaitGroup
	for i, to := range others {
		all.Go(func() { answers[i], lost[i] = t.ping(ctx, to, uint16(i)) })
	}
	all.Wait()
	for i := range others {
		t.rows, t.ok = append(t.rows, answers[i]...), t.ok && !lost[i]
	}
}

// ping pings one target with a small and a full-sized packet.
func (t *networkTrial) ping(ctx context.Context, to selftest.Contact, id uint16) (rows [][]string, lost bool) {
	if !to.Addr.IsValid() {
		return [][]string{{to.Name, "-", "-", "it has no container there; run `weft test --wait 20s` on both hosts"}}, false
	}
	for i, size := range []int{100, t.mtu} { // each size gets its own ICMP identifier, because replies may be late
		got, took, err := t.pingOne(ctx, nettrace.Probe{Proto: "icmp", To: to.Addr, Size: size, Whole: true, Port: 2*id + uint16(i)})
		answer := string(got)
		switch {
		case err != nil:
			answer, lost = err.Error(), true
		case got != nettrace.Answered:
			lost = true
		default:
			answer = took.Round(time.Microsecond).String()
		}
		rows = append(rows, []string{to.Name, to.Addr.String(), fmt.Sprint(size), answer})
	}
	return rows, lost
}

// pingAttempts is how often one ping is sent: the first one may wait for a neighbor's MAC address.
const pingAttempts = 3

func (t *networkTrial) pingOne(ctx context.Context, b nettrace.Probe) (got nettrace.Outcome, took time.Duration, err error) {
	for _, p := range t.trial.Addrs {
		if p.Addr().Is4() == b.To.Is4() {
			b.From = p.Addr()
		}
	}
	for range pingAttempts {
		one, cancel := context.WithTimeout(ctx, time.Second)
		got, took, err = t.ns.Send(one, b)
		cancel()
		if got == nettrace.Answered || errors.Is(ctx.Err(), context.Canceled) {
			break
		}
	}
	return got, took, err
}
