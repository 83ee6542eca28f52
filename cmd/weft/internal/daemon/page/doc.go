// Package page serves the web page at the METRICS address: a topology of hosts, networks and endpoints, and the
// connections that networks have recorded.
//
// It owns the page's files, the conversion of this host's status into a [Picture], the grouping of connections into
// flows, and access control. It changes nothing, keeps no history and starts no goroutine, so it costs nothing while no
// browser is open. The browser keeps the topology of the last few minutes.
//
// Entry points: [New], [Token].
package page
