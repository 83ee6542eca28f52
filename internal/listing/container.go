// Package listing describes Docker's list of the containers on a network, and when to poll that list again. It is for
// packages that use the list but must not query Docker themselves. It does no I/O and has no locks.
//
// Entry points: [Container], [Inventory], [Schedule].
package listing

// Container is a container on a network, with the names by which other containers find it.
type Container struct {
	ID       string
	Endpoint string
	Network  string   // Network is the network's name.
	Names    []string // Names has the container's own name first, then its aliases.
	Health   Health
}

// Health is the result of a container's health check.
type Health uint8

// The values of Health.
const (
	Starting  Health = iota // Starting means that the health check has no result yet.
	Healthy                 // A container without a health check counts as Healthy.
	Unhealthy               // A paused container counts as Unhealthy.
)
