package explain

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/daemon/selftest"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/supervise"
)

// TrialPlugin makes the requests of [Try] to the plugin.
type TrialPlugin struct {
	Call        func(req selftest.Request, into any) error
	Policies    func(context.Context) ([]matrix.Network, error)
	ProbeTunnel TunnelProber
}

// networkTrial is the self-test of one network with a temporary endpoint.
type networkTrial struct {
	plugin  TrialPlugin
	network string
	policy  matrix.Network // the network's policy and containers, with the endpoint
	trial   selftest.Trial
	ns      *nettrace.Namespace // the namespace that holds the endpoint's interface
	mtu     int
	rows    [][]string
	ok      bool
}

// Try creates a temporary endpoint on each network, waits for the endpoints of other hosts, pings every target, and
// removes the endpoints. For each network, the rows hold the target, its address, the size in bytes and the result. ok
// is false if a reply is missing, unless the network's policy refuses that ping.
func Try(ctx context.Context, plugin TrialPlugin, networks []string, wait time.Duration) (rows [][][]string, ok bool) {
	list := make([]networkTrial, len(networks))
	step := progress.Begin(ctx, "creating the endpoints")
	defer step.End()
	for i, n := range networks {
		if ctx.Err() != nil {
			break
		}
		step.Update("[%d/%d] creating an endpoint", i+1, len(list))
		t := &list[i]
		t.plugin, t.network, t.ok = plugin, n, true
		if err := plugin.Call(selftest.Request{Network: n}, &t.trial); err != nil {
			t.failed(err)
		} else if err := t.createNamespace(); err != nil {
			t.failed(err)
		}
	}
	step.Update("waiting %v for the endpoints of other hosts", wait)
	supervise.Sleep(ctx, wait)
	policies, _ := plugin.Policies(ctx) // Without them, a refused ping counts as lost.
	ok = true
	for i := range list {
		step.Update("[%d/%d] pinging from an endpoint", i+1, len(list))
		t := &list[i]
		if at := slices.IndexFunc(policies, func(n matrix.Network) bool { return n.ID == t.network }); at >= 0 {
			t.policy = policies[at]
		}
		if t.ns != nil {
			if ctx.Err() == nil {
				t.pingAll(ctx)
			}
			t.ns.Close()
		}
		if t.trial.Endpoint != "" {
			if err := plugin.Call(selftest.Request{Endpoint: t.trial.Endpoint, End: true}, &struct{}{}); err != nil {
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
func (t *networkTrial) pingAll(ctx context.Context) {
	var others []selftest.Contact
	if err := t.plugin.Call(selftest.Request{Network: t.network, Endpoint: t.trial.Endpoint}, &others); err != nil {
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
		case got != nettrace.Answered && i == 0:
			if why, isFault := t.whyUnanswered(ctx, to); why != "" {
				return [][]string{{to.Name, to.Addr.String(), fmt.Sprint(size), why}}, isFault
			}
			lost = true
		case got != nettrace.Answered:
			lost = true
		default:
			answer = took.Round(time.Microsecond).String()
		}
		rows = append(rows, []string{to.Name, to.Addr.String(), fmt.Sprint(size), answer})
	}
	return rows, lost
}

// whyUnanswered says why a target does not answer even a small ping, or returns "". A policy must not hide a blocked
// tunnel, so that comes first.
func (t *networkTrial) whyUnanswered(ctx context.Context, to selftest.Contact) (why string, isFault bool) {
	if to.Host != "" {
		path := tunnel{t.policy.VNI, to.Host, t.plugin.ProbeTunnel}
		if why, do, blocked := path.diagnose(ctx, path.probe(ctx)); blocked {
			return "silent: the tunnel is blocked; " + why + "; " + do, true
		}
	}
	question := matrix.Question{From: t.sourceFor(to.Addr).String(), To: to.Addr.String(), Proto: policy.ICMP}
	verdict, err := matrix.Ask([]matrix.Network{t.policy}, question)
	if err != nil || verdict.Allowed || to.Name == selftest.Gateway { // No policy refuses a ping to the gateway.
		return "", true
	}
	return "refused by the policy (" + verdict.By + ")", false
}

// sourceFor returns the endpoint's address in the family of a target.
func (t *networkTrial) sourceFor(to netip.Addr) (from netip.Addr) {
	for _, p := range t.trial.Addrs {
		if p.Addr().Is4() == to.Is4() {
			from = p.Addr()
		}
	}
	return from
}

// pingAttempts is how often one ping is sent: the first one may wait for a neighbor's MAC address.
const pingAttempts = 3

func (t *networkTrial) pingOne(ctx context.Context, b nettrace.Probe) (got nettrace.Outcome, took time.Duration, err error) {
	b.From = t.sourceFor(b.To)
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
