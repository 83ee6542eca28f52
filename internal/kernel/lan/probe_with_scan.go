package lan

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

const (
	// scanLifetime is how long a scan counts. A link has at most one scan for each IP family in this time.
	scanLifetime = 10 * time.Second
	// confirmWait is the wait for a reply to the probe of an address that a scan found unclaimed.
	confirmWait = 5 * time.Millisecond
)

// Link is a link with a carrier.
type Link struct {
	Index          int
	CarrierChanges int
	// Source is the host's address on the link to which devices can reply. If it is zero, nothing is scanned.
	Source netip.Addr
}

// Scanner probes addresses, and meanwhile scans those that may be needed next. The zero Scanner is ready for use.
type Scanner struct {
	lifetime, confirmWait time.Duration // tests set these to replace the constants

	mu    sync.Mutex
	scans map[scanKey]*scan
}

type scanKey struct {
	index int
	ipv6  bool
}

// Close ends all scans.
func (c *Scanner) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.scans {
		s.cancel()
	}
}

// Probe sends the same frames as the function [Probe], but returns early if a scan has found the address unclaimed.
// A scan never makes an address count as taken, because ARP proxies reply to it too.
func (c *Scanner) Probe(ctx context.Context, l Link, a netip.Addr, interval time.Duration, next datapath.ScanTargets) (datapath.ProbeResult, error) {
	q, err := newProber(l.Index, a)
	if err != nil {
		return datapath.ProbeResult{}, err
	}
	s, again := c.scanOf(ctx, l, a)
	if s != nil && !s.has(a) {
		s.add([]netip.Addr{a, l.Source}) // These get no requests, and a repeated probe for a does not widen the scan.
		batch := s.add(next(again))
		go s.send(l.Source, batch, interval)
	}
	r, unsent, err := c.probe(ctx, q, s, interval)
	go q.finish(unsent, interval)
	if errors.Is(err, unix.ENETDOWN) {
		return datapath.ProbeResult{}, nil
	}
	return r, err
}

// scanOf returns the scan of a link for the IP family of a, and whether it existed before. It returns nil if the link
// cannot be scanned.
func (c *Scanner) scanOf(ctx context.Context, l Link, a netip.Addr) (s *scan, existed bool) {
	if !l.Source.IsValid() {
		return nil, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	lifetime := cmp.Or(c.lifetime, scanLifetime)
	maps.DeleteFunc(c.scans, func(_ scanKey, s *scan) bool { return time.Since(s.started) >= lifetime })
	key := scanKey{l.Index, a.Is6()}
	if s := c.scans[key]; s != nil {
		if s.carrierChanges != l.CarrierChanges {
			s.cancel()
		}
		return s, true
	}
	s, err := newScan(ctx, l, a, lifetime)
	if err != nil {
		return nil, false // A full probe needs no scan.
	}
	if c.scans == nil {
		c.scans = map[scanKey]*scan{}
	}
	c.scans[key] = s
	return s, false
}

// probe probes until a device replies, or the address is known to be free. unsent is the number of probes that are
// still to be sent.
func (c *Scanner) probe(ctx context.Context, q *prober, s *scan, interval time.Duration) (r datapath.ProbeResult, unsent int, err error) {
	for left := probeTimes; left > 0; {
		due, unclaimed := s.unclaimed(q.addr)
		short := unclaimed && time.Until(due) < interval
		wait := interval
		if short {
			wait = max(time.Until(due), cmp.Or(c.confirmWait, confirmWait))
		}
		r.Holder, r.Taken, err = q.probeOnce(ctx, wait)
		if r.Taken || err != nil {
			return r, 0, err
		}
		if !short {
			left--
			continue
		}
		// On a busy host, a short wait can end before a reply is read. The scan has received that reply too.
		if _, still := s.unclaimed(q.addr); still {
			return datapath.ProbeResult{Age: time.Since(s.started)}, left - 1, nil
		}
	}
	return r, 0, nil
}

// finish sends the remaining probes, and closes the socket. The container cannot defend its address yet, so only these
// probes keep another host from taking it.
func (q *prober) finish(unsent int, interval time.Duration) {
	defer q.close()
	for range unsent {
		<-time.After(interval)
		_ = q.send() // The address is already assigned.
	}
}
