package main

import (
	"context"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/cmd/weft/internal/report/layout"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/progress"
)

// withStatusLine returns the program with a status line on its standard error, if that is a terminal. A pipeline gets
// none, because its other programs use the terminal too: less shows a page there, and ssh asks for a password.
func (p program) withStatusLine() program {
	terminal, ok := p.err.(*os.File)
	if !ok || layout.Width(terminal) == 0 || isPipe(p.out) {
		return p
	}
	columns := func() int {
		if runsInBackground(terminal) {
			return 0
		}
		return layout.Width(terminal)
	}
	kind := p.env("TERM")
	p.statusLine = &progress.Line{Terminal: terminal, Columns: columns, Dumb: kind == "" || kind == "dumb"}
	p.err = guardedTerminal{Writer: p.statusLine.Guard(terminal), file: terminal}
	if out, ok := p.out.(*os.File); ok && isTerminal(out) {
		p.out = guardedTerminal{Writer: p.statusLine.Guard(out), file: out}
	}
	return p
}

// startStatusLine returns the context for a command. JSON and YAML get no line, because ssh -t would mix it into them.
func (p program) startStatusLine(ctx context.Context, c *cobra.Command) context.Context {
	if p.statusLine == nil || !inspectsOrManages(c) || printsDocument(c) {
		return ctx
	}
	return p.statusLine.Start(ctx, c.CommandPath())
}

// printsDocument reports whether a command's flags select JSON or YAML.
func printsDocument(c *cobra.Command) bool {
	asJSON, _ := c.Flags().GetBool("json") // Both fail only if the command lacks the flag.
	format, _ := c.Flags().GetString("output")
	format = input.Keyword(format)
	return asJSON || format == "json" || format == "yaml"
}

// isPipe reports whether a standard stream leads to another program. Some shells connect a pipeline by sockets.
func isPipe(stream any) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0
}

// runsInBackground reports whether the shell has given this process's controlling terminal to another job.
func runsInBackground(terminal *os.File) bool {
	foreground, err := unix.IoctlGetUint32(int(terminal.Fd()), unix.TIOCGPGRP)
	return err == nil && int(foreground) != unix.Getpgrp()
}

// guardedTerminal erases the status line before each write. It still tells [isTerminal] and [layout.Width] what it is.
type guardedTerminal struct {
	io.Writer
	file *os.File
}

func (t guardedTerminal) Fd() uintptr { return t.file.Fd() }
