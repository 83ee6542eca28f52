// Package allocation has the values that the driver and the IPAM exchange about the allocation of an address: hints and
// results of a probe, what a DHCP server has granted, and the tenant. Neither of the two imports the other.
package allocation
