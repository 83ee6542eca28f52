//go:build man

package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// manPages returns a command that writes the man pages. Only the build of a release has it, because
// the plugin's program would be half a megabyte larger.
func manPages() []*cobra.Command {
	return []*cobra.Command{{Use: "man DIR", Hidden: true, Args: argCount(1, 1), RunE: func(c *cobra.Command, args []string) error {
		c.Root().DisableAutoGenTag = true
		return doc.GenManTree(c.Root(), &doc.GenManHeader{Section: "8", Source: "weft " + version, Manual: "weft"}, args[0])
	}}}
}
