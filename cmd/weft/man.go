//go:build man

package main

import (
	"errors"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// manPages returns a command that writes the man pages and completion scripts of a bundle. Only `make plugin` runs it:
// with it, the plugin's program would be half a megabyte larger.
func manPages() []*cobra.Command {
	return []*cobra.Command{{Use: "man DIR", Hidden: true, Args: argCount(1, 1), RunE: func(c *cobra.Command, args []string) error {
		root, dir := c.Root(), args[0]
		root.DisableAutoGenTag = true
		return errors.Join(
			doc.GenManTree(root, &doc.GenManHeader{Section: "8", Source: "weft " + version, Manual: "weft"}, filepath.Join(dir, "man/man8")),
			root.GenBashCompletionFileV2(filepath.Join(dir, "bash-completion/completions/weft"), true),
			root.GenZshCompletionFile(filepath.Join(dir, "zsh/site-functions/_weft")),
			root.GenFishCompletionFile(filepath.Join(dir, "fish/vendor_completions.d/weft.fish"), true),
		)
	}}}
}
