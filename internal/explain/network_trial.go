package explain

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/kernel/look"
	"github.com/weftnet/weft/internal/loops"
	"github.com/weftnet/weft/internal/trial"
)

// networkTrial is the test of one network with a throw-away endpoint.
type networkTrial struct {
	network string
	trial   trial.Trial
	place   *look.Place // has the endpoint's interface
	mtu     int
	rows    [][]string
	ok      bool
}

// Try creates a throw-away endpoint on each network, waits for those of other hosts, pings every contact, and
// removes the endpoints. ask sends a request to the plugin. For each network, the rows hold the contact, its
// address, the size in bytes and the result. ok is false if an answer is missing.
func Try(ctx context.Context, ask func(req trial.Request, into any) error, networks []string, wait time.Duration) (rows [][][]string, ok bool) {
	list := make([]networkTrial, len(networks))
	for i, n := range networks {
		t := &list[i]
		t.network, t.ok = n, true
		if err := ask(trial.Request{Network: n}, &t.trial); err != nil {
			t.failed(err)
		} else if err := t.createNamespace(); err != nil {
			t.failed(err)
		}
	}
	loops.Sleep(ctx, wait)
	ok = true
	for i := range list {
		t := &list[i]
		if t.place != nil {
			t.pingAll(ctx, ask)
			t.place.Close()
		}
		if t.trial.Endpoint != "" {
			if err := ask(trial.Request{Endpoint: t.trial.Endpoint, End: true}, &struct{}{}); err != nil {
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
	place, err := look.Own()
	if err != nil {
		return err
	}
	if t.mtu, err = place.Adopt(t.trial.Link, t.trial.Addrs); err != nil {
		place.Close()
		return err
	}
	t.place = place
	return nil
}

// pingAll pings all contacts concurrently, so that their timeouts do not add up.
func (t *networkTrial) pingAll(ctx context.Context, ask func(req trial.Request, into any) error) {
	var others []trial.Contact
	if err := ask(trial.Request{Network: t.network, Endpoint: t.trial.Endpoint}, &others); err != nil {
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

// ping pings one contact with a small and a full-sized packet.
func (t *networkTrial) ping(ctx context.Context, to trial.Contact, id uint16) (rows [][]string, lost bool) {
	if !to.Addr.IsValid() {
		return [][]string{{to.Name, "-", "-", "it has no container there; run `weft test --wait 20s` on both hosts"}}, false
	}
	for i, size := range []int{100, t.mtu} { // separate ICMP identifiers, because replies may be late
		got, took, err := t.pingOne(ctx, look.Probe{Proto: "icmp", To: to.Addr, Size: size, Whole: true, Port: 2*id + uint16(i)})
		answer := string(got)
		switch {
		case err != nil:
			answer, lost = err.Error(), true
		case got != look.Answered:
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

func (t *networkTrial) pingOne(ctx context.Context, b look.Probe) (got look.Outcome, took time.Duration, err error) {
	for _, p := range t.trial.Addrs {
		if p.Addr().Is4() == b.To.Is4() {
			b.From = p.Addr()
		}
	}
	for range pingAttempts {
		one, cancel := context.WithTimeout(ctx, time.Second)
		got, took, err = t.place.Send(one, b)
		cancel()
		if got == look.Answered || errors.Is(ctx.Err(), context.Canceled) {
			break
		}
	}
	return got, took, err
}
