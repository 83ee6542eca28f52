// Package hostinfo describes this host as far as weft depends on it, for `weft doctor` and
// `weft support`.
//
// It only reads: other firewalls, links, routes, sysctls, the open files of a process. To test for
// kernel features, it creates objects in a network namespace of its own.
//
// Entry points: [Read], [ReadTopology], [MissingNftables], [Paths], [Process], [Free].
package hostinfo
