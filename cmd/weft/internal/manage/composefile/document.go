// Package composefile sets values in a YAML file that a person maintains, and takes them out again. It edits lines at
// the parser's positions, so all other bytes stay. A comment on each line that it writes says how to revert that line.
//
// Entry points: Author.Set, Author.Revert, Diff, Replace.
package composefile

import (
	"errors"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

const byteOrderMark = "\uFEFF"

type line struct {
	text, end string
	quoted    bool // whether a value in the line looks like a mark
}

func (l line) content() string { return strings.TrimLeft(l.text, " \t") }
func (l line) indent() int     { return len(l.text) - len(l.content()) }
func (l line) isCode() bool    { return l.content() != "" && l.content()[0] != '#' }
func (l line) isItem() bool    { return strings.HasPrefix(l.content()+" ", "- ") }

// contains reports whether a later line is indented as a child of l. A list may be as far left as its key.
func (l line) contains(later line) bool {
	return later.indent() > l.indent() || later.indent() == l.indent() && later.isItem() && !l.isItem()
}

// document is a text as lines. Each line has an end, even if the last one lacks it in the text.
type document struct {
	author       Author // whose marks are written and reverted
	prefix       string // the byte order mark, if any
	lines        []line
	unterminated bool // whether the text lacks a final newline
}

func split(text string) *document {
	body := strings.TrimPrefix(text, byteOrderMark)
	d := &document{prefix: text[:len(text)-len(body)], unterminated: !strings.HasSuffix(body, "\n")}
	end := "\n"
	for whole := range strings.Lines(body) {
		content, terminated := strings.CutSuffix(whole, "\n")
		if terminated {
			content = strings.TrimSuffix(content, "\r")
			end = whole[len(content):]
		}
		d.lines = append(d.lines, line{text: content, end: end})
	}
	return d
}

func (d *document) String() string {
	var b strings.Builder
	b.WriteString(d.prefix)
	for i, l := range d.lines {
		b.WriteString(l.text)
		if i < len(d.lines)-1 || !d.unterminated {
			b.WriteString(l.end)
		}
	}
	return b.String()
}

// blockEnd returns the index after the last descendant of a line.
func (d *document) blockEnd(parent int) int {
	end := parent + 1
	for i := end; i < len(d.lines); i++ {
		if !d.lines[i].isCode() {
			continue
		}
		if !d.lines[parent].contains(d.lines[i]) {
			break
		}
		end = i + 1
	}
	return end
}

func (d *document) remove(i int) { d.lines = slices.Delete(d.lines, i, i+1) }

// parse returns the top-level mapping. The lines of its nodes are those of d, counted from 1.
func (d *document) parse() (*yaml.Node, error) {
	text := d.String()
	if !utf8.ValidString(text) {
		return nil, errors.New("the encoding is not UTF-8")
	}
	if strings.ContainsAny(strings.ReplaceAll(text, "\r\n", ""), "\r\u0085\u2028\u2029") {
		return nil, errors.New("a line ends with neither LF nor CRLF")
	}
	decoder := yaml.NewDecoder(strings.NewReader(text))
	var first, second yaml.Node
	if err := decoder.Decode(&first); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if err := decoder.Decode(&second); !errors.Is(err, io.EOF) {
		return nil, errors.New("the file has several YAML documents")
	}
	if len(first.Content) == 0 || first.Content[0].Kind != yaml.MappingNode {
		return nil, errors.New("the file has no keys")
	}
	return first.Content[0], nil
}

// values returns the meaning of the document, with aliases and merge keys resolved.
func (d *document) values() (values any, err error) {
	root, err := d.parse()
	if err != nil {
		return nil, err
	}
	err = root.Decode(&values)
	if invalid, ok := errors.AsType[*yaml.TypeError](err); ok { // Its message has several lines.
		return nil, errors.New(invalid.Errors[0])
	}
	normalizeNetworks(values)
	return values, err
}
