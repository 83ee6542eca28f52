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
var phrase = regexp.MustCompile(`(?:` + backquoted + `| '[^']*'|.)+?(?:[,;:] |$)`)

const (
	backquoted = "`[^`]*`"
	// commandStart names weft's subcommands, because sentences begin with "weft" too.
	commandStart = `(?:sudo|docker|ip|sysctl|weft (?:address|cluster|install|migrate|network|policy|publish|secret|set|unpublish)) `
)

// wordOrCommand matches the parts of a phrase. A command without backquotes extends to the end of the phrase.
var wordOrCommand = regexp.MustCompile(commandStart + `.*\S|(?:` + backquoted + `|\S)+`)

// breakLine breaks text between phrases. Only a phrase that is longer than width is broken between words. A command is
// never broken: the shell would run its first line when it is pasted.
func breakLine(text string, width int) (lines []string) {
	for _, p := range phrase.FindAllString(text, -1) {
		parts := []string{strings.TrimSpace(p)}
		if length(parts[0]) > width {
			parts = wordOrCommand.FindAllString(p, -1)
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
