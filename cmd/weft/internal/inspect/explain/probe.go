package explain

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/allowlist"
	"github.com/weftnet/weft/internal/progress"
)

const (
	// tcpTimeout is how long a TCP probe waits. It covers one retransmission of the SYN, after a second.
	tcpTimeout = 1300 * time.Millisecond
	// pingTimeout is how long a ping or a datagram waits; neither is retransmitted.
	pingTimeout = 700 * time.Millisecond
	// tracePollInterval is the time between two reads of the traces.
	tracePollInterval = 20 * time.Millisecond
)

// probe sends the probe and traces it in each namespace that it may pass.
func (c *collector) probe(ctx context.Context) error {
	defer progress.Begin(ctx, "probing %s", c.target()).End()
	b := nettrace.Probe{Proto: "icmp", From: c.From.Addr, To: c.To.Addr, At: c.Port, Translated: c.To.Kind == ThisHost, Outside: c.To.Kind == Address}
	wait := pingTimeout
	if c.Port != 0 {
		b.Proto = c.proto()
	}
	if b.Proto == "tcp" {
		wait = tcpTimeout
		// weft's proxy accepts connections to addresses that egress_allow does not list. The probe uses the HTTPS port,
		// because only there does the proxy wait for a server name and record no refusal if none comes.
		if c.redirected() {
			b.At = allowlist.HTTPS
		}
	}
	var err error
	if b.Port, err = c.from.Port(); err != nil {
		return err
	}
	b.Translated = b.Translated || c.redirected()
	c.Probe = b
	defer c.announceProbe(ctx, c.from, b)()
	tracers := c.trace(b)
	defer closeAll(tracers)
	limited, stop := context.WithTimeout(ctx, cmp.Or(c.timeouts.Probe, wait))
	defer stop()
	done := make(chan error, 1)
	go func() {
		var err error
		c.Outcome, _, err = c.from.Send(limited, b)
		done <- err
	}()
	for ended := false; ; {
		select {
		case err = <-done:
			ended = true
		case <-time.After(tracePollInterval):
		}
		dropped, terr := c.readTraces(tracers)
		if terr != nil {
			c.Trace = terr.Error()
		}
		switch {
		case ended && (err != nil || c.Outcome != nettrace.Answered):
			return err
		case ended:
			return c.probeMTU(ctx, b)
		case dropped: // a rule dropped the packet, so no reply will come
			stop()
		case len(tracers) == 0:
			err, ended = <-done, true
		}
	}
}

// announceProbe tells the recording of a probe from a namespace, until the result is called.
func (c *collector) announceProbe(ctx context.Context, from *nettrace.Namespace, b nettrace.Probe) (end func()) {
	if c.announce == nil {
		return func() {}
	}
	p := connections.Probe{From: b.From, To: b.To, Port: b.At}
	_ = p.Protocol.UnmarshalText([]byte(b.Proto)) // Probes have only protocols that it knows.
	if from.Same(c.here) {
		p.From = netip.Addr{}
	}
	isService := slices.ContainsFunc(c.Networks, func(n status.Network) bool { return slices.Contains(n.Services, b.To) })
	if isService || c.To.Kind == ThisHost && b.To == c.To.Addr {
		p.To, p.Port = netip.Addr{}, 0
	}
	return c.announce(ctx, p)
}

// readTraces adds what the tracers saw since the last call.
func (c *collector) readTraces(tracers map[Where]*nettrace.Tracer) (dropped bool, err error) {
	for at, t := range tracers {
		seen, terr := t.Seen()
		err = errors.Join(err, terr)
		for _, s := range seen {
			dropped = dropped || s.Dropped
		}
		c.Seen[at] = append(c.Seen[at], seen...)
	}
	return dropped, err
}

func closeAll(tracers map[Where]*nettrace.Tracer) {
	for _, t := range tracers {
		t.Close()
	}
}

// trace starts a trace in each namespace, once.
func (c *collector) trace(b nettrace.Probe) map[Where]*nettrace.Tracer {
	namespaces := map[Where]*nettrace.Namespace{AtHost: c.here}
	if c.from != nil && !c.from.Same(c.here) {
		namespaces[AtFrom] = c.from
	}
	if c.to != nil && !c.to.Same(c.here) && (c.from == nil || !c.to.Same(c.from)) {
		namespaces[AtTo] = c.to
	}
	if c.gateway != nil {
		namespaces[AtGateway] = c.gateway
	}
	tracers := map[Where]*nettrace.Tracer{}
	for at, p := range namespaces {
		t, err := p.Trace(b)
		if err != nil {
			c.Trace = err.Error()
			continue
		}
		tracers[at] = t
	}
	return tracers
}
