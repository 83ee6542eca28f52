// Package layout fits tables and text into the width of a terminal. It never cuts a word, so names, addresses and
// ports stay whole.
//
// Entry points: [Width], [Table], [Wrap], [Wrapping].
package layout

import (
	"cmp"
	"io"

	"golang.org/x/term"
)

// defaultWidth applies to a terminal that does not know its size, such as a serial console.
const defaultWidth = 80

// Width returns the number of columns of a terminal, or 0 if w is not one.
func Width(w io.Writer) int {
	f, ok := Verbatim(w).(interface{ Fd() uintptr })
	if !ok {
		return 0
	}
	columns, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return cmp.Or(columns, defaultWidth)
}
