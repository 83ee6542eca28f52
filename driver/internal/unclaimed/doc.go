// Package unclaimed finds kernel objects that carry weft's mark and are in no record.
//
// It owns the rule that assigns an object to a network, to an endpoint, or to none. It changes
// nothing, and knows neither the driver nor the form of a record.
//
// Entry points: [Split], [Of]; [Unheld] for the ports of containers without records, [Shared] for their networks.
package unclaimed
