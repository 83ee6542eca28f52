package explain

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/kernel/look"
	"github.com/weftnet/weft/internal/trial"
)

// tried is a network with a throw-away endpoint.
type tried struct {
	network string
	trial   trial.Trial
	place   *look.Place // has the endpoint's interface
	mtu     int
	rows    [][]string
	ok      bool
}

// Try makes a throw-away endpoint on each network, waits for those of other hosts, pings everybody from
// them, and removes them. ask sends a request to the plugin. For each network, the rows have whom it tried,
// the address, the size in bytes, and the answer. ok is false if an answer is missing.
func Try(ctx context.Context, ask func(req trial.Request, into any) error, networks []string, wait time.Duration) (rows [][][]string, ok bool) {
	list := make([]tried, len(networks))
	for i, n := range networks {
		t := &list[i]
		t.network, t.ok = n, true
		if err := ask(trial.Request{Network: n}, &t.trial); err != nil {
			t.failed(err)
			continue
		}
		if err := t.enter(); err != nil {
			t.failed(err)
		}
	}
	select {
	case <-ctx.Done():
	case <-time.After(wait):
	}
	ok = true
	for i := range list {
		t := &list[i]
		if t.place != nil {
			t.pings(ctx, ask)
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

func (t *tried) failed(err error) {
	t.rows, t.ok = append(t.rows, []string{"-", "-", "-", err.Error()}), false
}

// enter puts the endpoint's interface into a namespace of its own.
func (t *tried) enter() error {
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

// pings tries all others at once, so that several silent ones take no longer than one.
func (t *tried) pings(ctx context.Context, ask func(req trial.Request, into any) error) {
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

// ping tries one of the others, with a small and a large packet.
func (t *tried) ping(ctx context.Context, to trial.Contact, id uint16) (rows [][]string, lost bool) {
	if !to.Addr.IsValid() {
		return [][]string{{to.Name, "-", "-", "it has no container there; run `weft test --wait 20s` on both hosts"}}, false
	}
	for i, size := range []int{100, t.mtu} { // each with its identifier: answers may be late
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

// tries is how often one ping is sent: the first one may wait for a neighbor's MAC address.
const tries = 3

func (t *tried) pingOne(ctx context.Context, b look.Probe) (got look.Outcome, took time.Duration, err error) {
	for _, p := range t.trial.Addrs {
		if p.Addr().Is4() == b.To.Is4() {
			b.From = p.Addr()
		}
	}
	for range tries {
		one, cancel := context.WithTimeout(ctx, time.Second)
		got, took, err = t.place.Send(one, b)
		cancel()
		if got == look.Answered || errors.Is(ctx.Err(), context.Canceled) {
			break
		}
	}
	return got, took, err
}
