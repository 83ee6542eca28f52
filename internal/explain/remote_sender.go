package explain

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/kernel/look"
)

const (
	// watchFor is how long a host waits for packets of a sender on another host.
	watchFor = 5 * time.Second
	// answerWithin is how long it waits for the answer to the first one.
	answerWithin = 500 * time.Millisecond
)

// watch sends nothing, because the sender is on another host. It traces what comes from there until the
// receiver has answered, or something dropped a packet.
func (c *collector) watch(ctx context.Context) error {
	behind, _ := c.behind()
	tracers := c.trace(look.Probe{Any: true, From: c.From.Addr, To: c.To.Addr, At: c.Port, Behind: behind})
	defer closeAll(tracers)
	// The traces begin one after the other. A packet that passed in between is in only some of them.
	if _, err := c.follow(tracers); err != nil {
		return err
	}
	clear(c.Seen)
	if c.say != nil {
		c.say(fmt.Sprintf("%s is no container here: let it contact %s now; weft waits %s", c.From.Addr, c.target(), watchFor))
	}
	ctx, stop := context.WithTimeout(ctx, watchFor)
	defer stop()
	for last := false; !last; wait(ctx, pause) {
		last = ctx.Err() != nil // the traces are read once more after the time is up
		dropped, err := c.follow(tracers)
		if err != nil {
			return err
		}
		if c.Outcome = c.answer(); dropped || c.Outcome == look.Answered { // a refusal may end an older connection
			return nil
		}
		if len(c.Seen[AtHost])+len(c.Seen[AtTo]) > 0 {
			time.AfterFunc(answerWithin, stop)
		}
	}
	return nil
}

// answer returns what the receiver has sent back to a sender on another host.
func (f *Facts) answer() look.Outcome {
	at, got := AtTo, look.Silent
	if f.To.Kind == ThisHost {
		at = AtHost
	}
	for _, s := range f.Seen[at] {
		switch {
		case !s.Back || s.Hook != "left" || s.Family != "inet":
		case !s.Refuses:
			return look.Answered // what ends the connection may follow
		default:
			got = look.Refused
		}
	}
	return got
}

// arrived: something came from the sender on another host.
func (w *way) arrived() {
	if w.From.Kind != Address {
		return
	}
	if w.Trace == "" && len(w.Seen[AtHost])+len(w.Seen[AtTo]) == 0 {
		do := fmt.Sprintf("ask again while %s contacts it; if that is a container on another host, ask there", w.From.Addr)
		if p, ok := w.published(func(p status.Port) bool {
			return p.Container.Addr() == w.To.Addr && (w.Port == 0 || p.Container.Port() == w.Port)
		}); ok {
			do = fmt.Sprintf("if it uses the published port, ask for host:%d", p)
		}
		w.stops("host", cause{NotArriving, w.From.Name, fmt.Sprintf("weft saw no attempt within %s", watchFor), do})
		return
	}
	w.found("host", "packets come from %s", w.From.Addr)
}

// published returns the host's port of the first published one that matches.
func (f *Facts) published(match func(status.Port) bool) (port uint16, ok bool) {
	for _, e := range f.Endpoints {
		for _, p := range e.Ports {
			if at, err := netip.ParseAddrPort(p.Host); err == nil && p.Proto == f.proto() && match(p) {
				return at.Port(), true
			}
		}
	}
	return 0, false
}
