package progress

import (
	"context"
	"fmt"
	"slices"
)

// Step is something that a command is doing. The line shows the unfinished step that began last.
type Step struct {
	line   *Line // nil if the command has no line
	text   string
	isWait bool // whether it comes from WaitFor
}

// Begin names what the command does until End is called, as in "reading the firewall".
func Begin(ctx context.Context, format string, args ...any) *Step {
	return lineOf(ctx).add(&Step{text: fmt.Sprintf(format, args...)})
}

// WaitFor is Begin for a request to a server. Such a step is shown only if no other one says what the request is for.
func WaitFor(ctx context.Context, server string) *Step {
	return lineOf(ctx).add(&Step{text: "waiting for " + server, isWait: true})
}

func (l *Line) add(s *Step) *Step {
	if l == nil {
		return s
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.line = l
	l.steps = append(l.steps, s)
	return s
}

// Update replaces the step's text, such as for a count.
func (s *Step) Update(format string, args ...any) {
	if s.line == nil {
		return
	}
	s.line.mu.Lock()
	defer s.line.mu.Unlock()
	s.text = fmt.Sprintf(format, args...)
}

// End finishes the step.
func (s *Step) End() {
	if s.line == nil {
		return
	}
	s.line.mu.Lock()
	defer s.line.mu.Unlock()
	s.line.steps = slices.DeleteFunc(s.line.steps, func(other *Step) bool { return other == s })
}

// presentStepLocked returns the text to show.
func (l *Line) presentStepLocked() string {
	text := "working"
	for _, s := range slices.Backward(l.steps) {
		if !s.isWait {
			return s.text
		}
		text = s.text
	}
	return text
}
