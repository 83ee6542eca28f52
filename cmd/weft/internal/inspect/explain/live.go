package explain

import (
	"context"
	"errors"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/supervise"
)

// Live sends no probe. It waits until an nftables chain drops a packet between both sides, or one goes to another host
// whose policy refuses it, and explains that drop. If ctx ends first, dropped is false.
func Live(ctx context.Context, src Sources, q Question) (a Answer, dropped bool, err error) {
	q = src.withRemoteSender(q)
	q.resolved = src.remoteAddress(q)
	c := newCollector(src, q)
	defer c.close()
	if err := c.prepare(ctx, src.Engine, q); err != nil {
		return a, false, err
	}
	behind, _ := c.publishedTarget()
	tracers := c.trace(nettrace.Probe{Any: true, From: c.From.Addr, To: c.To.Addr, At: c.Port, Behind: behind})
	defer closeAll(tracers)
	if c.Trace != "" {
		return a, false, errors.New(c.Trace)
	}
	passing := map[nettrace.Connection]bool{} // the connections that the policy of another host allows
	defer progress.Begin(ctx, "waiting for a dropped packet; Ctrl-C ends that").End()
	for ; ctx.Err() == nil; supervise.Sleep(ctx, tracePollInterval) {
		for at, t := range tracers {
			seen, err := t.Seen()
			if err != nil {
				return a, false, err
			}
			for _, s := range seen {
				if s.Dropped {
					a, err = c.explainLiveDrop(ctx, at, s)
					return a, err == nil, err
				}
				if !isRequest(s) || passing[s.Connection] {
					continue
				}
				if a, dropped = explainRemoteDrop(c.Facts, s.Connection); dropped {
					return a, true, nil
				}
				passing[s.Connection] = true
			}
		}
	}
	return a, false, nil
}

// isRequest reports whether the sender has surely sent a packet as the client of a connection.
func isRequest(s nettrace.Seen) bool {
	return s.Connection.Proto != "" && !s.Back && !s.Connection.FromServer && !s.Connection.Guessed
}

// explainLiveDrop explains a drop on this host. The packet shows the port, and which side is the client.
func (c *collector) explainLiveDrop(ctx context.Context, at Where, s nettrace.Seen) (Answer, error) {
	receiverIsClient := s.Connection.Proto != "" && s.Back != s.Connection.FromServer
	if c.Port == 0 && receiverIsClient {
		c.From, c.To = c.To, c.From
		c.from, c.to = c.to, c.from
		at = map[Where]Where{AtFrom: AtTo, AtHost: AtHost, AtTo: AtFrom}[at]
		s.Back = !s.Back
		if err := c.readNamespaces(ctx); err != nil {
			return Answer{}, err
		}
	}
	c.takePort(s.Connection)
	w := &pathCheck{Facts: &c.Facts}
	w.explainDrop(at, s)
	return w.liveAnswer(), nil
}

// explainRemoteDrop returns the answer if the policy of the receiver's host refuses a connection.
func explainRemoteDrop(f Facts, connection nettrace.Connection) (a Answer, dropped bool) {
	f.takePort(connection)
	w := &pathCheck{Facts: &f}
	c, refused := w.remotePolicyCause()
	if !refused {
		return a, false
	}
	w.block("host", c)
	return w.liveAnswer(), true
}

// takePort makes the facts describe the connection of a traced packet. A port that the user has named stays, because NAT
// may have changed the packet's.
func (f *Facts) takePort(connection nettrace.Connection) {
	if connection.Port == 0 {
		return
	}
	f.UDP = connection.Proto == "udp"
	if f.Port == 0 {
		f.Port = connection.Port
	}
}

func (w *pathCheck) liveAnswer() Answer {
	return Answer{
		From: w.From.Name, To: w.target(), Code: w.stop.code, Culprit: w.stop.culprit, Why: w.stop.why, Do: w.stop.do, Steps: w.steps,
		AdvisedEndpoint: w.advisedEndpoint,
	}
}
