package main

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/progress"
)

// confirm prints a question, and reports whether the user types yes before ctx ends.
func (p program) confirm(ctx context.Context, question string) bool {
	resume := progress.Pause(ctx, "")
	defer resume()
	_, _ = fmt.Fprint(p.err, question+" [y/N] ")
	readLine := func() ([]byte, error) { return bufio.NewReader(p.in).ReadBytes('\n') }
	answer, _ := readUntilInterrupt(ctx, readLine) // What was read before an error is the answer.
	line := string(answer)
	if echoed := isTerminal(p.in) && strings.HasSuffix(line, "\n"); !echoed {
		_, _ = fmt.Fprintln(p.err)
	}
	word := input.Keyword(line)
	return word == "y" || word == "yes"
}

// readStdin reads the whole standard input, of at most limit bytes. There is no status line meanwhile: the user types,
// or the program before a pipe may ask for a password.
func (p program) readStdin(ctx context.Context, limit int64) ([]byte, error) {
	note := ""
	if isTerminal(p.in) {
		note = "reading what you type; end it with Ctrl-D"
	}
	resume := progress.Pause(ctx, note)
	defer resume()
	return readUntilInterrupt(ctx, func() ([]byte, error) { return input.ReadAll(p.in, limit) })
}

// readUntilInterrupt returns the result of read, or an error as soon as ctx ends. A terminal or a pipe may block for ever.
func readUntilInterrupt(ctx context.Context, read func() ([]byte, error)) ([]byte, error) {
	type result struct {
		data []byte
		err  error
	}
	done := make(chan result, 1)
	go func() {
		data, err := read()
		done <- result{data, err}
	}()
	select {
	case r := <-done:
		return r.data, r.err
	case <-ctx.Done():
		return nil, steps.Interrupted(ctx)
	}
}
