// Package metrics exports the plugin's metrics to Prometheus.
//
// It owns the metric names, their labels, and the limit on series. The values come from `weft status`, link
// counters, the driver's count of refusals, Docker's names of networks, and the calls reported to [Metrics.Call].
//
// Locking: mu is held while rendering the text that several clients share. knownMu guards only the call names.
//
// Entry points: [New], [Metrics.Call].
package metrics
