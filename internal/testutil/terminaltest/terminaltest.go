// Package terminaltest helps tests that read what a command has written to a terminal.
package terminaltest

import "regexp"

// erasedLine matches a status line of package progress together with its erasure.
var erasedLine = regexp.MustCompile(`\r[^\r\n]+\r(\x1b\[K| +\r)`)

// WithoutStatusLines removes the status lines that were erased again. Whether one appears depends on the machine's speed.
func WithoutStatusLines(output string) string { return erasedLine.ReplaceAllString(output, "") }
