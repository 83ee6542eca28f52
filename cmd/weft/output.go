package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/cmd/weft/internal/report/layout"
	"github.com/weftnet/weft/internal/terminal"
)

// dataOut returns the standard output for what no terminal may wrap: JSON, logs, and text with its own layout.
func (p program) dataOut() io.Writer { return layout.Verbatim(p.out) }

// wrapHelp makes the help of all commands fit a terminal.
func wrapHelp(root *cobra.Command) {
	help := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		out := c.OutOrStdout()
		c.Long = layout.Refill(cmp.Or(c.Long, c.Short), layout.Width(out))
		c.SetOut(layout.Wrapping(out))
		help(c, args)
	})
}

// printTable prints rows in columns that fit a terminal.
func (p program) printTable(rows [][]string) error {
	_, err := io.WriteString(p.dataOut(), terminal.Printable(layout.Table(rows, layout.Width(p.out))))
	return err
}

// onTerminal reports whether the output is a terminal.
func (p program) onTerminal() bool { return isTerminal(p.dataOut()) }

// isTerminal reports whether a standard stream is a terminal.
func isTerminal(stream any) bool {
	f, ok := stream.(interface{ Fd() uintptr })
	return ok && term.IsTerminal(int(f.Fd()))
}

// clear clears the terminal, if there is one.
func (p program) clear() {
	if p.onTerminal() {
		_, _ = fmt.Fprint(p.out, "\x1b[H\x1b[2J")
	}
}

// printDocument prints a value as JSON or YAML.
func (p program) printDocument(v any, asYAML bool) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	b = append(escapeJSON(b), '\n')
	if asYAML {
		if b, err = yaml.JSONToYAML(b); err != nil {
			return err
		}
	}
	_, err = p.dataOut().Write(b)
	return err
}

// escapeJSON escapes all characters in JSON that could control a terminal. encoding/json has already escaped those
// below U+0020.
func escapeJSON(b []byte) []byte {
	var out []byte
	for _, r := range string(b) {
		if r == '\n' || unicode.IsPrint(r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, "\\u%04x", unit)
		}
	}
	return out
}
