package composefile

import (
	"fmt"
	"strings"
)

// Author is the command that a mark names. It reverts only its own lines.
type Author string

// These commands edit Compose files.
const (
	Migrate Author = "weft migrate"
	Pin     Author = "weft address pin"
	Groups  Author = "weft policy groups"
	Init    Author = "weft policy init"
)

// mark is the format of a comment that ends a written line. The author fills it in.
type mark string

// Users' files store these comments, so every later release must read them.
const (
	markAdded     mark = " # added by %s"
	markChanged   mark = " # changed by %s from: "   // The earlier line follows, without its indentation.
	markExpanded  mark = " # expanded by %s from: "  // Likewise. The lines below have the same meaning.
	markCopied    mark = " # copied by %s"           // The line repeats a value of the user.
	markConverted mark = " # converted by %s from: " // The item of a list follows, with its indentation.
)

func (a Author) text(m mark) string { return fmt.Sprintf(string(m), a) }

// cutMark splits a line at the first mark of an author. Later ones belong to the saved line.
func (l line) cutMark(a Author) (code string, m mark, saved string) {
	code = l.text
	if !l.isCode() || l.quoted || !strings.Contains(l.text, string(a)) {
		return code, "", ""
	}
	if strings.Contains(strings.TrimRight(l.text, "\r"), "\r") { // For YAML, these are several lines.
		return code, "", ""
	}
	for _, candidate := range []mark{markAdded, markChanged, markExpanded, markCopied, markConverted} {
		if before, after, found := strings.Cut(l.text, a.text(candidate)); found && len(before) < len(code) {
			code, m, saved = before, candidate, after
		}
	}
	return code, m, saved
}

// has reports whether a line has a mark of the document's author, and no other author has changed it since.
func (d *document) has(i int, m mark) bool {
	code, found, _ := d.lines[i].cutMark(d.author)
	for _, other := range []Author{Migrate, Pin, Groups, Init} {
		if shorter, _, _ := d.lines[i].cutMark(other); len(shorter) < len(code) {
			return false
		}
	}
	return found == m
}

func (l *line) restore(a Author) {
	_, _, saved := l.cutMark(a)
	l.text = l.text[:l.indent()] + saved
}
