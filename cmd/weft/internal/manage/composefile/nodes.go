package composefile

import (
	"slices"

	"go.yaml.in/yaml/v3"
)

const mergeKey = "<<"

// entry is a value in a mapping or a list.
type entry struct {
	value  *yaml.Node
	line   int // the index of the line on which the entry begins
	indent int // the indentation of its key or dash
}

// child returns the entry that a collection itself has for a step of a path.
func child(parent *yaml.Node, step any) (e entry, found bool) {
	if i, isIndex := step.(int); isIndex && parent.Kind == yaml.SequenceNode && i < len(parent.Content) {
		item := parent.Content[i]
		return entry{item, item.Line - 1, max(item.Column-1-len("- "), 0)}, true
	}
	if parent.Kind == yaml.MappingNode {
		for pair := range slices.Chunk(parent.Content, 2) {
			if pair[0].Value == step {
				return entry{pair[1], pair[0].Line - 1, pair[0].Column - 1}, true
			}
		}
	}
	return entry{}, false
}

// inherited returns the value of a key in a mapping or in those that it merges, or nil.
func inherited(n *yaml.Node, key string) *yaml.Node {
	if e, found := child(n, key); found {
		return e.value
	}
	if e, found := child(n, mergeKey); found {
		return inherited(e.value, key)
	}
	if n.Kind == yaml.AliasNode {
		return inherited(n.Alias, key)
	}
	if n.Kind == yaml.SequenceNode {
		for _, source := range n.Content {
			if value := inherited(source, key); value != nil {
				return value
			}
		}
	}
	return nil
}

// descend follows a path as far as it is written in block style. It returns the last entry, and the rest of the path.
func descend(root *yaml.Node, path []any) (last entry, rest []any) {
	last = entry{value: root}
	for len(path) > 0 && isBlock(last.value) {
		next, found := child(last.value, path[0])
		if !found {
			break
		}
		last, path = next, path[1:]
	}
	return last, path
}

func isBlock(n *yaml.Node) bool { return len(n.Content) > 0 && n.Style&yaml.FlowStyle == 0 }

// isOmitted reports whether nothing follows the colon of a key.
func isOmitted(n *yaml.Node) bool { return n.Tag == "!!null" && n.Value == "" }

// blockCopy returns a node in block style, without comments and anchors.
func blockCopy(n *yaml.Node) *yaml.Node {
	c := &yaml.Node{Kind: n.Kind, Style: n.Style &^ yaml.FlowStyle, Value: n.Value}
	if n.Style&yaml.TaggedStyle != 0 {
		c.Tag = n.Tag
	}
	for _, element := range n.Content {
		c.Content = append(c.Content, blockCopy(element))
	}
	return c
}

func mappingOf(key string, value *yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{{Kind: yaml.ScalarNode, Value: key}, value}}
}

// lastLeaf returns the node with which the text of n ends.
func lastLeaf(n *yaml.Node) *yaml.Node {
	for len(n.Content) > 0 {
		n = n.Content[len(n.Content)-1]
	}
	return n
}

// indentWidth returns by how many spaces a file indents its second level.
func indentWidth(root *yaml.Node) int {
	for pair := range slices.Chunk(root.Content, 2) {
		if key, value := pair[0], pair[1]; value.Kind == yaml.MappingNode && isBlock(value) {
			return max(value.Content[0].Column-key.Column, 1)
		}
	}
	return 2
}
