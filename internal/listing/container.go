// Package listing has what the engine lists of a network's containers, and when to ask for that list again. It is for
// packages that use the answers but must not ask the engine themselves. It does no I/O and has no locks.
//
// Entry points: [Container], [Schedule].
package listing

// Container is a container on a network, with the names by which other containers find it.
type Container struct {
	ID       string
	Endpoint string
	Network  string   // the network's name
	Names    []string // the container's own first, then its aliases
	Health   Health
}

// Health is the result of a container's health check.
type Health uint8

// The values of Health.
const (
	Starting  Health = iota // no result yet
	Healthy                 // also without a health check
	Unhealthy               // also while it is paused
)
