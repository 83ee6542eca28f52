package main

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/internal/remedy"
)

// allCommands returns a command and those below it.
func allCommands(c *cobra.Command) []*cobra.Command {
	list := []*cobra.Command{c}
	for _, child := range c.Commands() {
		list = append(list, allCommands(child)...)
	}
	return list
}

// wantWrapped checks that a terminal of 80 columns shows the words and the commands that a pipe gets, and that only a
// command on a line of its own is wider.
func wantWrapped(t *testing.T, p program, args ...string) (piped string) {
	t.Helper()
	var pipe strings.Builder
	p.out, p.err = &pipe, &pipe
	wantCode := run(t.Context(), args, p)
	code, screen := runOnTerminal(t, p, 80, args...)
	t.Logf("weft %s:\n%s", strings.Join(args, " "), screen)
	words := func(text string) []string {
		return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \n`(),;:.", r) })
	}
	if code != wantCode || !slices.Equal(words(screen), words(pipe.String())) {
		t.Errorf("weft %s: exit %d, but a pipe gets exit %d and:\n%s", args, code, wantCode, &pipe)
	}
	for _, command := range remedy.Commands(pipe.String()) {
		if !strings.Contains(screen, command) {
			t.Errorf("weft %s: the command is broken: %s", args, command)
		}
	}
	for line := range strings.SplitSeq(screen, "\n") {
		if utf8.RuneCountInString(line) > 80 && !slices.Contains(remedy.Commands(line), strings.TrimSpace(line)) {
			t.Errorf("weft %s: too long: %s", args, line)
		}
	}
	return pipe.String()
}

func TestHelpFitsTerminal(t *testing.T) {
	p := testProgram(t, nil)
	for _, c := range allCommands(p.commands()) {
		path := strings.Fields(c.CommandPath())[1:]
		if piped := wantWrapped(t, p, append(path, "--help")...); !strings.HasPrefix(piped, strings.TrimSpace(c.Long)) {
			t.Errorf("%s: a pipe gets other lines than the source has:\n%s", c.CommandPath(), piped)
		}
	}
	wantWrapped(t, p)
	wantWrapped(t, p, "network")
}

func TestErrorsFitTerminal(t *testing.T) {
	for _, args := range []string{"address keep web", "network update lan --subnet 10.0.0.0/24", "network rm " + strings.Repeat("shop ", 20)} {
		piped := wantWrapped(t, testProgram(t, nil), strings.Fields(args)...)
		if first, _, _ := strings.Cut(piped, "\n"); len(first) <= 80 {
			t.Errorf("weft %s: a pipe does not get one long line:\n%s", args, piped)
		}
	}
}

func TestDataIgnoresNarrowTerminal(t *testing.T) {
	p, socket := newHomeLab().serve(t)
	for _, command := range []string{
		"version", "version --json", "completion bash", "ps --json " + socket, "status -o yaml " + socket, "status -o wide " + socket,
	} {
		_, want, _ := runProgram(t, p, strings.Fields(command)...)
		if _, got := runOnTerminal(t, p, 10, strings.Fields(command)...); want == "" || !strings.HasPrefix(got, want) {
			t.Errorf("weft %s:\n%s\nwant:\n%s", command, got, want)
		}
	}
}
