package input

import (
	"strings"
	"unicode"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// List splits text at commas and line ends. It trims the entries and drops empty ones, such as after a trailing comma.
func List(text string) []string {
	var entries []string
	for entry := range strings.FieldsFuncSeq(text, isListSeparator) {
		entry = strings.TrimSpace(entry)
		if entry != "" {
			entries = append(entries, entry)
		}
	}
	return entries
}

// Words is List for entries that contain no spaces: it splits at spaces and tabs too. An address range with spaces
// around its dash stays one entry.
func Words(text string) []string {
	return strings.FieldsFunc(JoinRanges(text), func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

func isListSeparator(r rune) bool { return r == ',' || r == '\n' || r == '\r' }

// spacedRange matches an IPv4 or IPv6 address, a dash with spaces, and the first digit of the range's end.
var spacedRange = lazyregexp.New(`(\.[0-9]+|:[0-9a-fA-F]*)[ \t]*-[ \t]*([0-9a-fA-F])`)

// JoinRanges removes the spaces around the dash of address ranges, as in "192.168.1.200 - 192.168.1.220".
func JoinRanges(text string) string {
	if !strings.Contains(text, "-") {
		return text
	}
	return spacedRange().ReplaceAllString(text, "$1-$2")
}
