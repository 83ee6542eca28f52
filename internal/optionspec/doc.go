// Package optionspec declares every option that users can write: its name, where it belongs, and for an option of a
// network, whether `weft network update` may change it and whether hosts must share it.
//
// The driver, the IPAM and the commands derive their checks and hints from these entries. The package parses no values:
// driver/record and ipam/options parse those, and their tests fail if an option is declared but has no parser.
//
// Entry points: [NetworkOptions], [EndpointOptions], [IPAMNames], [DHCPOptions], [Place.Misplaced].
package optionspec
