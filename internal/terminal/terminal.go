package terminal

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"
)

// Writer filters control characters from untrusted text, such as a host's name or a server's message.
type Writer struct{ io.Writer }

// Write implements io.Writer.
func (w Writer) Write(b []byte) (int, error) {
	_, err := io.WriteString(w.Writer, Printable(string(b)))
	return len(b), err
}

// Printable replaces characters that cannot be printed, except newlines and tabs.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r == '\n' || r == '\t' || unicode.IsPrint(r) && r != utf8.RuneError {
			return r
		}
		return '?'
	}, s)
}

// Word is Printable for a name from another host, which must add neither lines nor columns: it replaces white space too.
func Word(s string) string { return strings.Join(strings.Fields(Printable(s)), "?") }

// Table writes rows in columns.
func Table(w io.Writer, rows [][]string) error {
	var text strings.Builder
	t := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, r := range rows {
		_, _ = fmt.Fprintln(t, strings.Join(r, "\t")) // writing to the in-memory buffer cannot fail
	}
	_ = t.Flush()
	for line := range strings.Lines(text.String()) {
		if _, err := fmt.Fprintln(w, strings.TrimRight(line, " \n")); err != nil {
			return err
		}
	}
	return nil
}

// Short shortens an ID as the engine's own lists do.
func Short(id string) string { return id[:min(len(id), 12)] }

// OrDash returns s, or a dash if it is empty.
func OrDash(s string) string { return cmp.Or(s, "-") }

// IsShellSafe reports whether a name is safe as one word in a suggested command.
func IsShellSafe(name string) bool {
	return strings.Trim(name, "-_.0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ") == "" && !strings.HasPrefix(name, "-")
}
