// Package records stores this host's pools, their addresses, and the names that keep an address.
//
// It does not know what the records mean. The caller can add writes of its own to the same transaction.
//
// Entry points: [Disk.Pools], [Addresses], [Names], [Disk.PutPool], [Disk.PutAddress], [Disk.PutName].
package records
