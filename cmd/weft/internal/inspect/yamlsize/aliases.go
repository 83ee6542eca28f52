// Package yamlsize measures a YAML document as it is with its aliases written out. Aliases of aliases let a few lines
// stand for gigabytes.
package yamlsize

import "go.yaml.in/yaml/v3"

// nodeSize is the number of bytes that a node counts beside its text.
const nodeSize = 32

// Exceeds reports whether a document expands to more than limit bytes. Its time depends on the limit alone.
func Exceeds(document *yaml.Node, limit int) bool { return spaceAfter(document, limit) < 0 }

// spaceAfter subtracts the expanded size of a node from space. It stops once the result is negative.
func spaceAfter(n *yaml.Node, space int) int {
	if n.Alias != nil {
		n = n.Alias
	}
	space -= nodeSize + len(n.Value)
	for _, child := range n.Content {
		if space < 0 {
			break
		}
		space = spaceAfter(child, space)
	}
	return space
}
