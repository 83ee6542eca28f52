package main

import (
	"bufio"
	"context"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/doctor"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/layout"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// allCommands returns a command and those below it.
func allCommands(c *cobra.Command) []*cobra.Command {
	list := []*cobra.Command{c}
	for _, child := range c.Commands() {
		list = append(list, allCommands(child)...)
	}
	return list
}

// wantWrapped checks that a terminal of 80 columns has room for the words that a pipe gets.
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
	wantFit(t, pipe.String(), screen)
	return pipe.String()
}

// wantFit checks that a screen has the commands of a text whole, and that only a line with nothing but a command is
// wider than 80 columns.
func wantFit(t *testing.T, text, screen string) {
	t.Helper()
	for _, command := range remedy.Commands(text) {
		if !strings.Contains(screen, command) {
			t.Errorf("the command is broken: %s", command)
		}
	}
	for line := range strings.SplitSeq(screen, "\n") {
		if utf8.RuneCountInString(line) > 80 && !slices.Contains(remedy.Commands(line), strings.TrimSpace(line)) {
			t.Errorf("too long: %s", line)
		}
	}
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

func TestEveryFindingFitsTerminal(t *testing.T) {
	var report doctor.Document
	for _, k := range health.Kinds() {
		report.Findings = append(report.Findings, k.Code.Of("network monitoring_default", "192.168.178.101"))
	}
	var text strings.Builder
	if err := report.Print(&text); err != nil {
		t.Fatal(err)
	}
	screen := layout.Wrap(text.String(), 80)
	t.Log("\n" + screen)
	wantFit(t, text.String(), screen)
}

func TestQuestionAppearsBeforeItsAnswer(t *testing.T) {
	master, tty := openTerminal(t, 24)
	p := program{in: tty, err: layout.Wrapping(tty)}
	screen := make(chan string, 1)
	go func() {
		text, _ := bufio.NewReader(master).ReadString(']')
		screen <- text
		_, _ = master.WriteString("y\n")
	}()
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Timeout)
	defer cancel()
	agreed := p.confirm(ctx, "Open what is listed above?")
	if err := tty.Close(); err != nil {
		t.Fatal(err)
	}
	if got, want := <-screen, "Open what is listed\r\n    above? [y/N]"; !agreed || got != want {
		t.Errorf("agreed: %t; the terminal shows %q, want %q", agreed, got, want)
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
