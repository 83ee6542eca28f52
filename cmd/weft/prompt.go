package main

import (
	"bufio"
	"context"
	"fmt"

	"github.com/weftnet/weft/internal/input"
)

// confirm prints a question, and reports whether the user types yes before ctx ends.
func (p program) confirm(ctx context.Context, question string) bool {
	_, _ = fmt.Fprint(p.err, question+" [y/N] ")
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(p.in).ReadString('\n')
		answer <- input.Keyword(line)
	}()
	select {
	case word := <-answer:
		return word == "y" || word == "yes"
	case <-ctx.Done():
		return false
	}
}
