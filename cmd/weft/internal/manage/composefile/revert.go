package composefile

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// These comments end the lines that Set writes. Users' files store them, so every later release must read them.
const (
	markAdded    = " # added by weft migrate"
	markChanged  = " # changed by weft migrate from: "  // The earlier line follows, without its indentation.
	markExpanded = " # expanded by weft migrate from: " // Likewise. The lines below have the same meaning.
	markCopied   = " # copied by weft migrate"          // The line repeats a value of the user.
)

// cutMark splits a line at its first mark. Later ones belong to the saved line.
func (l line) cutMark() (code, mark, saved string) {
	code = l.text
	if !l.isCode() || l.quoted {
		return code, "", ""
	}
	for _, candidate := range []string{markAdded, markChanged, markExpanded, markCopied} {
		if before, after, found := strings.Cut(l.text, candidate); found && len(before) < len(code) {
			code, mark, saved = before, candidate, after
		}
	}
	return code, mark, saved
}

func (l line) has(mark string) bool {
	_, found, _ := l.cutMark()
	return found == mark
}

func (l *line) restore() {
	_, _, saved := l.cutMark()
	l.text = l.text[:l.indent()] + saved
}

// Revert returns a text without the edits of [Set]. Lines that the user has added since stay, with the keys above them.
func Revert(text string) string {
	d := split(text)
	if root, err := d.parse(); err == nil { // Without a parser's help, the marks alone decide.
		d.findQuoted(root)
	}
	for i := len(d.lines) - 1; i >= 0; i-- {
		for d.lines[i].has(markChanged) {
			d.lines[i].restore()
		}
		if d.lines[i].has(markAdded) && d.blockEnd(i) == i+1 {
			d.remove(i)
		}
	}
	for i := len(d.lines) - 1; i >= 0; i-- {
		if d.lines[i].has(markExpanded) {
			d.collapse(i)
		}
		if d.lines[i].has(markCopied) {
			d.collapse(i)
		}
	}
	for i, l := range d.lines {
		d.lines[i].text, _, _ = l.cutMark()
	}
	return d.String()
}

// findQuoted finds the lines in which the text of a mark is part of a value.
func (d *document) findQuoted(n *yaml.Node) {
	for _, element := range n.Content {
		d.findQuoted(element)
	}
	if strings.Contains(n.Value, " by weft migrate") {
		end := d.blockEnd(n.Line - 1)
		for i := n.Line - 1; i < end; i++ {
			d.lines[i].quoted = true
		}
	}
}

// collapse removes the copies in a block and restores its first line, unless that changes the document's meaning.
func (d *document) collapse(first int) {
	shorter := *d
	shorter.lines = slices.Clone(d.lines)
	for i := d.blockEnd(first) - 1; i >= first; i-- {
		if d.lines[i].has(markCopied) {
			shorter.remove(i)
		}
	}
	if d.lines[first].has(markExpanded) {
		shorter.lines[first].restore()
	}
	before, errBefore := d.values()
	after, errAfter := shorter.values()
	if errBefore == nil && errAfter == nil && Unexpected(before, after, nil) == "" {
		d.lines = shorter.lines
	}
}
