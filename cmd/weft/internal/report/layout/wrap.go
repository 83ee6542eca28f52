package layout

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/remedy"
)

// Wrap breaks the lines that are longer than width, and indents their continuations. A width of 0 means no limit.
//
// It leaves the lines that people copy as they are: comments, the commands of steps after "+ ", and what is indented
// by four spaces or more, such as YAML.
func Wrap(text string, width int) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if width > 0 && length(line) > width && !isCode(line) {
			lines[i] = wrapLine(line, width)
		}
	}
	return strings.Join(lines, "\n")
}

var (
	codeLine = lazyregexp.New(`^(?: {4}| *# |\+ )`)
	// indentedProse matches a sentence below a warning, and a flag in the help.
	indentedProse = lazyregexp.New(`^(?: {4}[A-Z][a-z]+ [a-z]| {6}--[a-z])`)
	columnGap     = lazyregexp.New(`\S {2,}`)
)

func isCode(line string) bool {
	return codeLine().MatchString(line) && !indentedProse().MatchString(line)
}

// wrapLine breaks one line. A row of a table continues below the beginning of its last column.
func wrapLine(line string, width int) string {
	start := len(line) - len(strings.TrimLeft(line, " "))
	hanging := start + 4
	if column := lastColumn(line, width); column > 0 {
		start, hanging = column, length(line[:column])
	}
	text := strings.TrimRight(line[start:], " ")
	lines := breakLine(text, width-hanging)
	for i, l := range lines {
		lines[i] = withoutPunctuation(l)
		if i > 0 {
			lines[i] = strings.Repeat(" ", indentation(lines[i], hanging, width)) + lines[i]
		}
	}
	afterPrompt := line[start+len(text):]
	return line[:start] + strings.Join(lines, "\n") + afterPrompt
}

// lastColumn returns the offset of the last column of a row that has a third of the width for its text, or 0.
func lastColumn(line string, width int) (offset int) {
	whole := unbreakable(line)
	for _, match := range columnGap().FindAllStringIndex(line, -1) {
		if end := match[1]; end < len(line) && !whole[end-1] && length(line[:end]) <= width*2/3 {
			offset = end
		}
	}
	return offset
}

// indentation returns less than hanging if a line fits only then.
func indentation(line string, hanging, width int) int {
	if length(line) > width {
		return hanging
	}
	return min(hanging, width-length(line))
}

// withoutPunctuation lets a line end with its command, so that it can be copied to the end. The line break takes the
// place of the punctuation. A line that has nothing else loses the command's backquotes too.
func withoutPunctuation(line string) string {
	commands := remedy.Commands(line)
	if len(commands) == 1 && strings.Trim(strings.Replace(line, commands[0], "", 1), "`(),;:.") == "" {
		return commands[0]
	}
	return line[:cmp.Or(endOfLastCommand(line), len(line))]
}

// endOfLastCommand returns where the command ends that only punctuation follows in a text, or 0.
func endOfLastCommand(text string) int {
	spans := remedy.CommandSpans(text)
	if len(spans) == 0 {
		return 0
	}
	if end := spans[len(spans)-1].End; strings.Trim(text[end:], ",;:.") == "" {
		return end
	}
	return 0
}

// Refill breaks paragraphs anew whose lines were made for a wider terminal. A width of 0 means no limit.
func Refill(text string, width int) string {
	paragraphs := strings.Split(text, "\n\n")
	for i, p := range paragraphs {
		tooLong := slices.ContainsFunc(strings.Split(p, "\n"), func(line string) bool { return length(line) > width })
		if width > 0 && tooLong {
			paragraphs[i] = strings.Join(fill(words(strings.ReplaceAll(p, "\n", " ")), width), "\n")
		}
	}
	return strings.Join(paragraphs, "\n\n")
}

// breakLine breaks text between phrases, such as the items of a list. Only a phrase that is longer than width is broken
// between words. No words follow a command on its line, unless it has backquotes.
func breakLine(text string, width int) (lines []string) {
	var parts, phrase []string
	all := words(text)
	for i, word := range all {
		phrase = append(phrase, word)
		if i < len(all)-1 && !strings.ContainsAny(word[len(word)-1:], ",;:.") {
			continue
		}
		if whole := strings.Join(phrase, " "); length(whole) <= width {
			phrase = []string{whole}
		}
		parts = append(parts, phrase...)
		phrase = nil
		if endOfLastCommand(word) > 0 {
			lines = append(lines, fill(parts, width)...)
			parts = nil
		}
	}
	return append(lines, fill(parts, width)...)
}

// fill puts as many parts on each line as fit. A part that is longer than width gets a line of its own.
func fill(parts []string, width int) (lines []string) {
	for _, part := range parts {
		last := len(lines) - 1
		if last >= 0 && length(lines[last]+" "+part) <= width {
			lines[last] += " " + part
		} else {
			lines = append(lines, strings.TrimLeft(part, " "))
		}
	}
	return lines
}

// words splits text where a line may end. Of several spaces, all but the first stay with the next word.
func words(text string) (list []string) {
	whole := unbreakable(text)
	start := 0
	for i := 1; i <= len(text); i++ {
		if (i == len(text) || text[i] == ' ' && !whole[i]) && text[i-1] != ' ' {
			list = append(list, text[start:i])
			start = i + 1
		}
	}
	return list
}

// quoted matches text in backquotes, and an argument in the shell's quotes.
var quoted = lazyregexp.New("`[^`]*`|\\B'[^']*'\\B")

// unbreakable marks the bytes of commands and of quoted text. If a broken command is pasted, the shell runs its first
// line.
func unbreakable(text string) []bool {
	spans := remedy.CommandSpans(text)
	for _, match := range quoted().FindAllStringIndex(text, -1) {
		spans = append(spans, remedy.Span{Start: match[0], End: match[1]})
	}
	marks := make([]bool, len(text))
	for _, s := range spans {
		for i := s.Start; i < s.End; i++ {
			marks[i] = true
		}
	}
	return marks
}

func length(s string) int { return utf8.RuneCountInString(s) }
