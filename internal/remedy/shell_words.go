package remedy

import (
	"strings"

	"al.essio.dev/pkg/shellescape"
)

// ShellWord returns a word as one types it into a shell: in quotes only if it needs them.
func ShellWord(word string) string {
	if shellescape.Quote(word) == word {
		return word
	}
	return Quoted(word)
}

// Quoted returns a word in single quotes, even if a shell needs none. It writes an apostrophe with a backslash, which is
// the spelling that this package recognizes in a message, and not in double quotes as shellescape does.
func Quoted(word string) string {
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
