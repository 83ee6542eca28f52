package explain

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/supervise"
)

const (
	// watchTimeout is how long a host waits for packets of a sender on another host.
	watchTimeout = 5 * time.Second
	// replyTimeout is how long a host waits for the reply to the remote sender's first packet.
	replyTimeout = 500 * time.Millisecond
)

// watchTime returns how long watch waits for the sender's first packet.
func (f *Facts) watchTime() time.Duration { return cmp.Or(f.timeouts.Watch, watchTimeout) }

// watch replaces the probe if the sender is on another host. It traces that sender's packets until the receiver
// replies or a packet is dropped.
func (c *collector) watch(ctx context.Context) error {
	defer progress.Begin(ctx, "waiting for packets from %s", c.From.Addr).End()
	behind, _ := c.publishedTarget()
	tracers := c.trace(nettrace.Probe{Any: true, From: c.From.Addr, To: c.To.Addr, At: c.Port, Behind: behind})
	defer closeAll(tracers)
	// Discard what was traced so far: the tracers start one after the other, so the early trace may be incomplete.
	if _, err := c.readTraces(tracers); err != nil {
		return err
	}
	clear(c.Seen)
	if c.say != nil {
		c.say(fmt.Sprintf("%s is not a container on this host: let it contact %s now; weft waits %s", c.From.Addr, c.target(), c.watchTime()))
	}
	ctx, stop := context.WithTimeout(ctx, c.watchTime())
	defer stop()
	for last := false; !last; supervise.Sleep(ctx, tracePollInterval) {
		last = ctx.Err() != nil // the traces are read once more after the time is up
		dropped, err := c.readTraces(tracers)
		if err != nil {
			return err
		}
		c.Outcome = c.tracedOutcome()
		if dropped || c.Outcome == nettrace.Answered { // keep watching after a TCP reset, which may belong to an older connection
			return nil
		}
		if len(c.Seen[AtHost])+len(c.Seen[AtTo]) > 0 {
			time.AfterFunc(replyTimeout, stop)
		}
	}
	return nil
}

// tracedOutcome returns the receiver's reply to a sender on another host, according to the trace.
func (f *Facts) tracedOutcome() nettrace.Outcome {
	at, got := AtTo, nettrace.Silent
	if f.To.Kind == ThisHost || len(f.Seen[AtTo]) == 0 { // a container's trace misses a sender that the host masquerades
		at = AtHost
	}
	for _, s := range f.Seen[at] {
		switch {
		case !s.Back || s.Hook != "left" || s.Family != "inet":
		case !s.Refuses:
			return nettrace.Answered // any other reply counts as success, even if a TCP reset follows
		default:
			got = nettrace.Refused
		}
	}
	return got
}

// senderMasqueraded reports whether a watched sender's packets pass through host access, which replaces their source.
func (w *pathCheck) senderMasqueraded() bool {
	_, hostAccess := w.hostAccessLink()
	return hostAccess && w.From.Kind == Address && w.passed(AtHost, false, "left") && len(w.Seen[AtTo]) == 0
}

// noteOtherHostAddress warns if the user has named one address of this host, and the watched sender used another.
func (f *Facts) noteOtherHostAddress(a *Answer) {
	named := f.To.Kind == ThisHost && f.To.Name == f.To.Addr.String()
	if a.Reachable && a.Differs == "" && f.From.Kind == Address && named && !f.passed(AtHost, false, "arrived") {
		a.Differs = fmt.Sprintf("weft saw replies from this port, but no packet to %s; %s may use another address of this host", f.To.Addr, f.From.Addr)
	}
}

// checkArrival checks that a packet arrived from a sender on another host.
func (w *pathCheck) checkArrival() {
	if w.From.Kind != Address {
		return
	}
	if w.blockedTunnel != nil {
		w.block("host", *w.blockedTunnel)
		return
	}
	if w.Trace == "" && len(w.Seen[AtHost])+len(w.Seen[AtTo]) == 0 {
		do := fmt.Sprintf("ask again while %s contacts it; if that is a container on another host, ask there", w.From.Addr)
		if p, _, ok := w.published(func(_, own uint16) bool { return w.Port == 0 || own == w.Port }); ok {
			do = fmt.Sprintf("if it uses the published port, ask for host:%d", p)
		}
		if w.UDP && w.To.Kind == ThisHost {
			do += fmt.Sprintf("; broadcasts are not watched, and need an input rule in the host's firewall, "+
				"such as: ufw allow from %s to any port %d proto udp", w.From.Addr, w.Port)
		}
		if c, ok := w.unannounced(w.To); ok {
			do = c.why + ": " + c.do
		}
		w.block("host", cause{NotArriving, w.From.Name, fmt.Sprintf("weft saw no attempt within %s", w.watchTime()), do})
		return
	}
	w.pass("host", "packets come from %s", w.From.Addr)
}

// published returns the host's and the container's port of the first published port of the receiver that matches.
func (f *Facts) published(match func(host, own uint16) bool) (host, own uint16, ok bool) {
	for _, e := range f.Endpoints {
		for _, p := range e.Ports {
			at, err := netip.ParseAddrPort(p.Host)
			if err == nil && p.Proto == f.proto() && p.Container.Addr() == f.To.Addr && match(at.Port(), p.Container.Port()) {
				return at.Port(), p.Container.Port(), true
			}
		}
	}
	return 0, 0, false
}
