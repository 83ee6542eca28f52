package connections

import (
	"errors"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// MaxDuration limits a recording on request. It covers a weekly job.
const MaxDuration = 8 * 24 * time.Hour

// CheckDuration returns an error if a network cannot record for that time.
func CheckDuration(d time.Duration) error {
	if d < 0 || d > MaxDuration {
		return errors.New("write a time of at most 8d, or 0 to stop")
	}
	return nil
}

// AddAttempts adds the attempts of one read that concern the list's network, each with its new packets. It returns how
// many of these the policy refuses.
func (l *List) AddAttempts(changes map[datapath.Attempt]uint64, r Resolver, judge Judge, now time.Time) (refused uint64) {
	found := map[entryKey]Connection{}
	hadHandshake := map[entryKey]bool{}
	note := func(c Connection, attempt datapath.Attempt) {
		key := entryKey{from: c.From.key(), to: c.To.key(), protocol: c.Protocol, port: c.Port}
		// With br_netfilter, both tables record a frame, so their counts must not be added.
		c.Count = max(c.Count, found[key].Count)
		c.Established = c.Established || found[key].Established
		found[key] = c
		hadHandshake[key] = hadHandshake[key] || r.hadHandshake(attempt)
	}
	for attempt, packets := range changes {
		if attempt.Kind != datapath.AttemptStarted && attempt.Kind != datapath.AttemptOpen {
			continue
		}
		c, ok := r.Connection(attempt)
		if !ok {
			continue
		}
		c.Count = packets
		c.Established = attempt.Kind == datapath.AttemptOpen && attempt.Proto == datapath.TCP
		note(c, attempt)
		// A connection that may leave the network also meets the rules between containers, if it leads back to one.
		if server, ok := r.sharedServer(attempt); ok && c.From.isLocal() && judge.Decide(c).Allowed {
			c.To = server
			note(c, attempt)
		}
	}
	for key, c := range found {
		verdict := judge.Decide(c)
		proto := datapath.Proto(c.Protocol)
		if rules, named := r.portRulesFor(c.From.Address, c.To.Address, proto, c.Port); named && c.To.isLocal() && !c.From.party().Member {
			verdict, _ = rules.Decide(c.From.party(), proto, c.Port)
		}
		c.Allowed, c.By = verdict.Allowed, verdict.By
		c.Established = c.Established || c.Allowed && hadHandshake[key]
		c.Probe = isProbe(c, r.Probes)
		if !c.Allowed {
			refused += c.Count
		}
		l.Add(c, now)
	}
	for attempt := range changes {
		l.noteLimit(attempt, r)
	}
	return refused
}

func (l *List) noteLimit(attempt datapath.Attempt, r Resolver) {
	switch attempt.Kind {
	case datapath.AttemptContainerLimited, datapath.AttemptClientLimited:
		if client, ok := r.Limited(attempt); ok {
			l.NoteLimitedClient(client)
		}
	case datapath.AttemptServerLimited:
		if server, ok := r.Limited(attempt); ok {
			l.NoteLimitedServer(server)
		}
	default:
	}
}
