// Package look inspects the network namespaces of the host and of containers, and traces a probe
// through them.
//
// It is for commands on the host, which run for a moment. The plugin does not use it: it never
// enters a container's namespace. Everything is read only, except for the table of a [Tracer] and the
// namespace of [Own]: the kernel deletes them with the process, also if that is killed. The one
// lasting change is [Place.AddRoute], for `weft publish`.
//
// Namespaces belong to threads. [Place.Do] runs a function on a thread of its own, which ends with it.
//
// Entry points: [Here], [Of], [Place.View], [Place.Send], [Place.Trace].
package look
