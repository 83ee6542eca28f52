package layout

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/terminal"
)

// gap is the space between two columns.
const gap = 2

// Table formats rows for a terminal, or with a width of 0, for a pipe. The first row has the headings. A row with one
// cell is a note, which is left to [Wrap].
//
// While the table does not fit (see [Fits]), it loses the next of the optional columns. Cells that are still too wide
// continue on further lines.
func Table(rows [][]string, width int, optional ...string) string {
	var b strings.Builder
	if width == 0 {
		_ = terminal.Table(&b, rows) // writing to a memory buffer cannot fail
		return b.String()
	}
	for _, heading := range optional {
		if !Fits(rows, width) {
			rows = Without(rows, heading)
		}
	}
	widths := columnWidths(rows, width)
	for _, row := range rows {
		lines := row
		if len(row) > 1 {
			lines = placeCells(row, widths, width)
		}
		b.WriteString(strings.Join(lines, "\n") + "\n")
	}
	return b.String()
}

// List formats a list as a cell.
func List[T any](list []T) string {
	var texts []string
	for _, v := range list {
		texts = append(texts, oneLine(fmt.Sprint(v)))
	}
	return terminal.OrDash(strings.Join(texts, ", "))
}

// oneLine replaces tabs and line breaks, which the names and options of networks may contain.
func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// Fits reports whether one line has room for the first item of every cell. Items are separated by ", ".
func Fits(rows [][]string, width int) bool {
	return total(widest(measure(rows), firstItem)) <= width
}

// FitsWhole reports whether each row has room on one line.
func FitsWhole(rows [][]string, width int) bool {
	return total(widest(measure(rows), wholeCell)) <= width
}

// Without returns a copy of rows that lacks a column.
func Without(rows [][]string, heading string) (out [][]string) {
	i := slices.Index(rows[0], heading)
	for _, row := range rows {
		if i >= 0 && len(row) > 1 {
			row = slices.Concat(row[:i], row[i+1:])
		}
		out = append(out, row)
	}
	return out
}

// These are the parts of a cell that a column should have room for, the most important first.
const (
	firstWord = iota
	firstItem
	wholeCell
	cellParts
)

// cellSize has the length of each part of a cell.
type cellSize [cellParts]int

// measure returns the sizes of the cells, by column.
func measure(rows [][]string) [][]cellSize {
	columns := make([][]cellSize, len(rows[0]))
	for _, row := range rows {
		if len(row) == 1 {
			continue
		}
		for i, cell := range row {
			size := cellSize{wholeCell: length(cell)}
			if row[0] != "" { // Otherwise, the row continues the one above.
				item, _, _ := strings.Cut(cell, ", ")
				word, _, _ := strings.Cut(item, " ")
				size[firstWord], size[firstItem] = length(word), length(item)
			}
			if i == len(row)-1 {
				size[firstItem] = max(size[firstItem], widestUsualWord(cell))
			}
			columns[i] = append(columns[i], size)
		}
	}
	return columns
}

// widestUsualWord returns the room that a cell needs in the last column, whose further items cannot extend to the
// right. A port at an IPv6 address does not count, because it would take most of the table.
func widestUsualWord(cell string) (width int) {
	const limit = len("192.168.100.100:10000->10000/udp")
	for word := range strings.FieldsSeq(cell) {
		if n := length(strings.TrimSuffix(word, ",")); n <= limit {
			width = max(width, n)
		}
	}
	return width
}

// widest returns the width that each column needs for a part of its cells.
func widest(columns [][]cellSize, part int) []int {
	widths := make([]int, len(columns))
	for i, cells := range columns {
		for _, size := range cells {
			widths[i] = max(widths[i], size[part])
		}
	}
	return widths
}

// total returns the width of a table.
func total(widths []int) int {
	sum := gap * (len(widths) - 1)
	for _, w := range widths {
		sum += w
	}
	return sum
}

// columnWidths narrows the table to width, each time in the column where that affects the fewest cells. The last
// column gets the room that the others cannot use.
func columnWidths(rows [][]string, width int) []int {
	columns := measure(rows)
	widths := widest(columns, wholeCell)
	for range total(widths) - width {
		best := slices.Index(widths, slices.Max(widths))
		for i, cells := range columns {
			if slices.Compare(filling(cells, widths[i]), filling(columns[best], widths[best])) < 0 {
				best = i
			}
		}
		widths[best]--
	}
	last := len(widths) - 1
	for i, cells := range columns[:last] {
		spare := widths[i] - usedWidth(cells, widths[i])
		widths[i] -= spare
		widths[last] += spare
	}
	return widths
}

// usedWidth returns how much of its width a column needs, if the cells that do not fit begin with one item.
func usedWidth(cells []cellSize, width int) (used int) {
	for _, size := range cells {
		used = max(used, size[firstItem])
		if size[wholeCell] <= width {
			used = max(used, size[wholeCell])
		}
	}
	return min(used, width)
}

// filling counts, for each part, the cells in which it takes the column's whole width.
func filling(cells []cellSize, width int) []int {
	counts := make([]int, cellParts)
	for _, size := range cells {
		for part, n := range size {
			if n >= width {
				counts[part]++
			}
		}
	}
	return counts
}

// placeCells returns the lines of a row. A word that is wider than its column extends into the next one, whose text
// moves down. At the right edge, it extends to the left.
func placeCells(row []string, widths []int, width int) (lines []string) {
	left := 0
	top := 0 // No cell begins above the one before it.
	for i, cell := range row {
		y := top
		for n, text := range breakLine(oneLine(cell), widths[i]) {
			text = strings.TrimSuffix(text, ",")
			x := max(0, min(left, width-length(text)))
			for y < len(lines) && length(lines[y])+gap > x {
				y++
			}
			if y == len(lines) {
				lines = append(lines, "")
			}
			lines[y] += strings.Repeat(" ", x-length(lines[y])) + text
			if n == 0 {
				top = y
			}
			y++
		}
		left += widths[i] + gap
	}
	return lines
}
