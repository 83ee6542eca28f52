// Package options parses the user's settings for pools: requests for one with --subnet, --ip-range
// and --ipam-opt, the endpoint options for a DHCP server, and the ranges for automatic subnets.
//
// It does no I/O, and knows of pools only the subnet that an option is for.
//
// Entry points: [ParseRequest], [Parse], [ParseDHCPOptions], [ParsePools], [Choose].
package options
