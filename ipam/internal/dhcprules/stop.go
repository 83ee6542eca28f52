package dhcprules

import "time"

// BriefRun is the time within which a name's first container counts as a job, which is unlikely to return.
const BriefRun = 5 * time.Minute

// Stop describes a container that has stopped. The engine does not say whether it was removed.
type Stop struct {
	Reserved      bool // the address is reserved
	GeneratedName bool // Docker or Compose has made the name up
	// FirstRun means that no container had the name before, and that the user has typed no address for it.
	FirstRun bool
	Ran      time.Duration
}

// Outcome says what becomes of the lease of a name that keeps its address.
type Outcome int

// With either outcome, the name keeps its client and its preferred address.
const (
	KeepLease    Outcome = iota // the server holds the address until the lease expires
	ReleaseLease                // the server may give the address to another device
)

// AtStop returns what becomes of a container's lease.
func AtStop(s Stop) Outcome {
	if s.Reserved {
		return KeepLease
	}
	if s.GeneratedName || s.FirstRun && s.Ran < BriefRun {
		return ReleaseLease
	}
	return KeepLease
}
