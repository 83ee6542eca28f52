//go:build e2e

// Package parity runs tables of probes against weft and against Docker's built-in drivers, and compares the results.
//
// A [Group] sets up networks and containers in a [World], which gives their addresses symbolic names. So a [Probe] has
// one expected result for both drivers, such as "alpha sees client". An intended difference is listed with its reason.
package parity
