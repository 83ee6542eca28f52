package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/weftnet/weft/cmd/weft/internal/manage/install"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/terminal"
)

// pageReference matches a page of the manual in a message, with the character before it.
var pageReference = lazyregexp.New(`[ (]docs/[a-z/-]+\.md`)

// ownManual returns the directory that has the docs/ of this program, or "".
func ownManual() string {
	self, err := os.Executable()
	if err != nil {
		return ""
	}
	return install.FindManual(self)
}

// manualHelp returns the paragraph of the help that says where the manual is.
func (p program) manualHelp() string {
	if p.manualDir == "" {
		return ""
	}
	return "\n\nThe manual, docs/ and examples/, is in " + terminal.Printable(p.manualDir) + "."
}

// withPagePaths replaces references such as docs/lan.md with their paths on this host. A name that the manual lacks
// stays, because it may be a file of the user.
func (p program) withPagePaths(text string) string {
	return pageReference().ReplaceAllStringFunc(text, func(match string) string {
		before, page := match[:1], filepath.Join(p.manualDir, match[1:])
		if _, err := os.Stat(page); err != nil {
			return match
		}
		return before + terminal.Printable(page)
	})
}

// adviceOut returns the standard output, for text that refers to the manual.
func (p program) adviceOut() io.Writer { return pagePathWriter{p} }

type pagePathWriter struct{ program }

func (w pagePathWriter) Write(text []byte) (int, error) {
	if _, err := io.WriteString(w.out, w.withPagePaths(string(text))); err != nil {
		return 0, err
	}
	return len(text), nil
}

// renewManual replaces the manual of this command with the bundle's, if weft install has written it.
func renewManual(ctx context.Context, in install.Installation) {
	self, err := os.Executable()
	if err == nil && install.ManualOf(self).IsInstalled() {
		installManual(ctx, in, self)
	}
}

// installManual copies the bundle's manual for a command, and reports whether there was anything to do. weft works
// without its manual, so a failure is only a warning.
func installManual(ctx context.Context, in install.Installation, command string) (changed bool) {
	list, err := install.ManualOf(command).Install(ctx, in.Bundle)
	if err == nil {
		err = in.Host.Runner.Run(ctx, list...)
	}
	if err != nil {
		in.Host.Warn(fmt.Sprintf("the manual is not fully installed: %v; read it in %s", err, in.Bundle))
	}
	return len(list) > 0
}
