package datapath

import (
	"net/netip"
	"time"
)

// ProbeResult is the outcome of a probe for an address on a LAN.
type ProbeResult struct {
	Taken  bool
	Holder MAC
	// Age is the age of the scan that shortened the probe, or 0 after a full probe.
	Age time.Duration
}

// ScanTargets returns the addresses to scan during a full probe, the likeliest first. again means that a recent scan
// did not foresee the probed address.
type ScanTargets func(again bool) []netip.Addr
