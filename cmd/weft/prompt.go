package main

import (
	"bufio"
	"context"
	"fmt"
	"strings"

	"github.com/weftnet/weft/internal/input"
)

// confirm prints a question, and reports whether the user types yes before ctx ends.
func (p program) confirm(ctx context.Context, question string) bool {
	_, _ = fmt.Fprint(p.err, question+" [y/N] ")
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(p.in).ReadString('\n')
		answer <- line
	}()
	var line string
	select {
	case line = <-answer:
	case <-ctx.Done():
	}
	if echoed := isTerminal(p.in) && strings.HasSuffix(line, "\n"); !echoed {
		_, _ = fmt.Fprintln(p.err)
	}
	word := input.Keyword(line)
	return word == "y" || word == "yes"
}
