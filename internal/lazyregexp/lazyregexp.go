// Package lazyregexp compiles regular expressions at their first use. The plugin and the commands are one program, so
// what a package compiles at the start takes memory in the plugin, even if only a command uses it.
package lazyregexp

import (
	"regexp"
	"sync"
)

// Regexp returns a compiled expression. It panics if the pattern is invalid.
type Regexp func() *regexp.Regexp

// declared has all expressions of the program.
var declared []Regexp

// New declares an expression. Call it only to initialize a package's variable.
func New(pattern string) Regexp {
	r := sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
	declared = append(declared, r)
	return r
}

// Declared returns all expressions of the program, so that a test can compile them.
func Declared() []Regexp { return declared }
