package composefile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Set returns a text with the settings. It fails unless all other values stay, and Revert restores the same bytes.
func (a Author) Set(text string, settings []Setting) (string, error) {
	d := split(text)
	d.author = a
	before, err := d.values()
	if err != nil {
		return "", err
	}
	root, err := d.parse()
	if err != nil {
		return "", err
	}
	if !isBlock(root) {
		return "", errors.New("the whole file is in braces")
	}
	settings = Missing(before, settings)
	sortBottomUp(root, settings)
	for _, s := range settings {
		if err := d.set(s); err != nil {
			return "", fmt.Errorf("%s: %w", pathName(s.Path), err)
		}
	}
	after, err := d.values()
	if err != nil {
		return "", errLayout
	}
	if path := Unexpected(before, after, settings); path != "" {
		return "", fmt.Errorf("%s would change too", path)
	}
	if a.Revert(d.String()) != a.Revert(text) {
		return "", errors.New("the edit could not be undone exactly")
	}
	return d.String(), nil
}

var errLayout = errors.New("a value spans several lines, is shared, or has another type")

// sortBottomUp orders settings so that an alias is edited before its anchor. No copy then includes a new value.
func sortBottomUp(root *yaml.Node, settings []Setting) {
	slices.SortStableFunc(settings, func(a, b Setting) int {
		entryA, _ := descend(root, a.Path)
		entryB, _ := descend(root, b.Path)
		return cmp.Compare(entryB.line, entryA.line)
	})
}

// set writes one setting. It first rewrites the collections on its path that cannot take another line.
func (d *document) set(s Setting) error {
	maxEdits := 2 * len(s.Path) // Each collection may be copied and then expanded.
	for range maxEdits {
		root, err := d.parse()
		if err != nil {
			return errLayout
		}
		e := editor{d, root, indentWidth(root)}
		if done, err := e.advance(s); done || err != nil {
			return err
		}
	}
	return errLayout
}

// editor makes one edit, which outdates the positions in root.
type editor struct {
	*document
	root  *yaml.Node
	width int // the spaces for each level of indentation
}

// advance makes the next edit that a setting needs, and reports whether it was the last.
func (e editor) advance(s Setting) (done bool, err error) {
	at, rest := descend(e.root, s.Path)
	if len(rest) == 0 {
		return true, e.change(at, s.Value)
	}
	if !isBlock(at.value) && !isOmitted(at.value) {
		return false, e.expand(at)
	}
	if at.value.Kind == yaml.SequenceNode && isServiceNetworks(s.Path[:len(s.Path)-len(rest)]) {
		return false, e.convert(at)
	}
	key, isKey := rest[0].(string)
	if isBlock(at.value) && isKey != (at.value.Kind == yaml.MappingNode) {
		return false, errLayout
	}
	if shared := inherited(at.value, key); shared != nil && len(rest) > 1 { // YAML merges only one level.
		return false, e.appendTo(at, mappingOf(key, blockCopy(shared)), markCopied)
	}
	return true, e.appendTo(at, nest(rest, s.Value), markAdded)
}

// nest returns the collections that have a value at a path.
func nest(path []any, value any) any {
	for _, step := range slices.Backward(path) {
		if key, isKey := step.(string); isKey {
			value = map[string]any{key: value}
		} else {
			value = []any{value}
		}
	}
	return value
}

func (e editor) change(at entry, value any) error {
	text, err := yaml.Marshal(value)
	if err != nil {
		return err
	}
	return e.replaceValue(at, string(text), markChanged)
}

// expand rewrites an alias, a null or a collection in brackets as a block with the same meaning.
func (e editor) expand(at entry) error {
	old := at.value
	properties := ""
	if old.Anchor != "" {
		properties = "&" + old.Anchor
	}
	if old.Style&yaml.TaggedStyle != 0 {
		properties += " " + old.Tag
	}
	if err := e.replaceValue(at, properties, markExpanded); err != nil {
		return err
	}
	block := blockCopy(cmp.Or(old.Alias, old))
	block.Tag = ""
	if old.Alias != nil && block.Kind == yaml.MappingNode {
		block = mappingOf(mergeKey, blockCopy(old))
	}
	if len(block.Content) == 0 {
		return nil
	}
	return e.insert(at.line+1, at.indent+e.width, block, markCopied)
}

// replaceValue replaces the rest of a line from its value on, and saves the line behind a mark.
func (e editor) replaceValue(at entry, value string, m mark) error {
	if at.value.Line-1 != at.line || at.line >= len(e.lines) {
		return errLayout
	}
	l := &e.lines[at.line]
	characters := []rune(l.text)
	key := string(characters[:min(at.value.Column-1, len(characters))])
	code := strings.TrimRight(key, " \t") + " " + strings.TrimSpace(value)
	l.text = strings.TrimRight(code, " ") + e.author.text(m) + l.content()
	return nil
}

// appendTo adds entries after the last one of a block.
func (e editor) appendTo(parent entry, entries any, m mark) error {
	n := parent.value
	if isOmitted(n) {
		return e.insert(parent.line+1, parent.indent+e.width, entries, m)
	}
	indent := n.Column - 1
	if n.Kind == yaml.MappingNode {
		indent = n.Content[0].Column - 1 // The mapping's own position is that of its anchor.
	}
	last := lastLeaf(n)
	if n.Kind == yaml.MappingNode && last.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 {
		// The line ends after a block scalar can be part of its value, so it remains the last entry.
		lastKey := n.Content[len(n.Content)-2]
		return e.insert(lastKey.Line-1, indent, entries, m)
	}
	return e.insert(e.afterIndented(last.Line, indent), indent, entries, m)
}

// afterIndented skips the lines that are indented by more than indent, comments too, and returns the next index.
func (d *document) afterIndented(start, indent int) int {
	end := start
	for i := start; i < len(d.lines); i++ {
		l := d.lines[i]
		if l.content() != "" && l.indent() > indent {
			end = i + 1
		} else if l.isCode() {
			break
		}
	}
	return end
}

// insert writes a collection as marked lines before the line with an index.
func (e editor) insert(index, indent int, collection any, m mark) error {
	if index > len(e.lines) {
		return errLayout
	}
	var b strings.Builder
	encoder := yaml.NewEncoder(&b)
	encoder.SetIndent(e.width)
	if err := cmp.Or(encoder.Encode(collection), encoder.Close()); err != nil {
		return err
	}
	lines := split(b.String()).lines
	end := e.lines[max(index-1, 0)].end
	for i, l := range lines {
		lines[i] = line{text: strings.Repeat(" ", indent) + l.text + e.author.text(m), end: end}
	}
	e.lines = slices.Insert(e.lines, index, lines...)
	return nil
}
