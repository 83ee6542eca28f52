package cluster

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// mostText is longer than any host name.
const mostText = 255

// Plain makes another host's text safe to keep and print: it replaces characters that move
// a terminal's cursor, end a line, or change the direction of writing.
func Plain(s string) string {
	odd := func(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }
	if len(s) <= mostText && !strings.ContainsFunc(s, odd) {
		return s
	}
	s = strings.Map(func(r rune) rune {
		if odd(r) {
			return '?'
		}
		return r
	}, s[:min(len(s), mostText)])
	for len(s) > mostText { // what replaces a broken byte may be longer than it
		_, n := utf8.DecodeLastRuneInString(s)
		s = s[:len(s)-n]
	}
	return s
}
