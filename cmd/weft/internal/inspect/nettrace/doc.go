// Package nettrace inspects the network namespaces of the host and of containers, and traces a probe
// through them.
//
// It is for short-lived commands on the host. The plugin does not use this package, because the plugin never enters a
// container's namespace. The package only reads, except for the table of a [Tracer] and the namespace of
// [NewNamespace], which the kernel deletes when the process exits or is killed. The one lasting change is
// [Namespace.AddRoute], for `weft publish`.
//
// Namespaces belong to threads. [Namespace.Do] runs a function on a dedicated thread, which exits when the function
// returns.
//
// Entry points: [Here], [Of], [Namespace.View], [Namespace.Send], [Namespace.Trace], [Namespace.ProbeFirstHop].
package nettrace
