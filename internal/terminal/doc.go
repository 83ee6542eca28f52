// Package terminal prints tables and untrusted text without passing control characters to the terminal.
//
// Entry points: [Writer], [Table].
package terminal
