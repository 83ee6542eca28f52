// Package health lists every problem that weft can report about itself and its host, each with a code, a
// consequence and a remedy.
//
// Status, doctor, metrics and documentation share the list. The package detects nothing itself.
//
// Entry points: [Code.Of], [Kinds].
package health
