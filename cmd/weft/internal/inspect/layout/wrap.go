package layout

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// Wrap breaks the lines that are longer than width, and indents their continuations. A width of 0 means no limit.
func Wrap(text string, width int) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if width == 0 || length(line) <= width {
			continue
		}
		words := strings.TrimLeft(line, " ")
		indent := strings.TrimSuffix(line, words)
		hanging := indent + "    "
		lines[i] = indent + strings.Join(breakLine(words, width-len(hanging)), "\n"+hanging)
	}
	return strings.Join(lines, "\n")
}

// phrase matches an item of a list, or a part of a sentence up to its punctuation.
var phrase = regexp.MustCompile(`.+?(?:[,;:] |$)`)

// breakLine breaks text between phrases, so that a suggested command stays on one line. Only a phrase that is longer
// than width is broken between words.
func breakLine(text string, width int) (lines []string) {
	for _, p := range phrase.FindAllString(text, -1) {
		parts := []string{strings.TrimSpace(p)}
		if length(parts[0]) > width {
			parts = strings.Fields(p)
		}
		for _, part := range parts {
			last := len(lines) - 1
			if last >= 0 && length(lines[last]+" "+part) <= width {
				lines[last] += " " + part
			} else {
				lines = append(lines, part)
			}
		}
	}
	return lines
}

func length(s string) int { return utf8.RuneCountInString(s) }
