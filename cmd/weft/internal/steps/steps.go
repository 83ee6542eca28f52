// Package steps runs the changes that a command is composed of. It shows each as a command line, and undoes them if
// one fails.
package steps

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/terminal"
)

// undoTimeout limits each step of a rollback.
const undoTimeout = 5 * time.Minute

// Step is one change.
type Step struct {
	Line string // Line is the equivalent command, with secrets masked. A step without one is not shown.
	Do   func(context.Context) error
	Undo []Step // Undo reverses the step if a later one fails.
	// Skip reports whether the step has become unnecessary. It may be nil. A dry run does not call it.
	Skip func(context.Context) bool
}

// UndoneBy returns the step with the steps that reverse it.
func (s Step) UndoneBy(undo ...Step) Step {
	s.Undo = undo
	return s
}

// Check returns a step that changes nothing and is not shown. If it fails, the steps before it are undone.
func Check(check func(context.Context) error) Step { return Step{Do: check} }

// Runner runs steps.
type Runner struct {
	Out    io.Writer
	DryRun bool // DryRun only shows the steps.
}

// Run runs the steps in order. If one fails or ctx is cancelled, it undoes the completed ones in reverse order.
func (r Runner) Run(ctx context.Context, list ...Step) error {
	for i, s := range list {
		if ctx.Err() != nil {
			return r.rollBack(ctx, list[:i], Interrupted(ctx))
		}
		if err := r.run(ctx, s, position(list, i)); err != nil {
			return r.rollBack(ctx, list[:i], err)
		}
	}
	return nil
}

// Interrupted returns the error of a command whose context has ended.
func Interrupted(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.Canceled) { // The cause would only repeat that there was a signal.
		return errors.New("interrupted")
	}
	return fmt.Errorf("interrupted: %w", context.Cause(ctx))
}

// OrInterrupted returns the error of work that has only looked, or [Interrupted] if ctx has ended. The work may have
// taken a cancelled query for a missing program, or a cancelled probe for a lost one.
func OrInterrupted(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return Interrupted(ctx)
	}
	return err
}

// position returns the place of a step among those that are shown, such as "[2/5] ", or "" if there is only one.
func position(list []Step, at int) string {
	place, shown := 0, 0
	for i, s := range list {
		if s.Line != "" {
			shown++
		}
		if i == at {
			place = shown
		}
	}
	if shown < 2 {
		return ""
	}
	return fmt.Sprintf("[%d/%d] ", place, shown)
}

// run runs one step. Meanwhile, the status line has prefix and the step's command.
func (r Runner) run(ctx context.Context, s Step, prefix string) error {
	if !r.DryRun && s.Skip != nil && s.Skip(ctx) {
		return nil
	}
	if s.Line != "" {
		r.print("+ " + s.Line)
		defer progress.Begin(ctx, "%s%s", prefix, s.Line).End()
	}
	if r.DryRun {
		return nil
	}
	return s.Do(ctx)
}

// print ignores errors, because a lost terminal must not stop a change halfway.
func (r Runner) print(line string) { _, _ = fmt.Fprintln(r.Out, terminal.Printable(line)) }

// undoneError is an error whose rollback was announced. If a step runs steps of its own, the two rollbacks read as one.
type undoneError struct{ error }

func (e undoneError) Unwrap() error { return e.error }

// rollBack undoes the completed steps. It returns cause, together with the errors of the rollback.
func (r Runner) rollBack(ctx context.Context, completed []Step, cause error) error {
	var undo []Step
	for _, s := range slices.Backward(completed) {
		undo = append(undo, s.Undo...)
	}
	if len(undo) > 0 && !errors.As(cause, new(undoneError)) {
		r.print("Undoing the steps above:")
		cause = undoneError{cause}
	}
	for i, s := range undo {
		undoCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		err := r.run(undoCtx, s, "undoing: "+position(undo, i))
		cancel()
		if err != nil {
			cause = fmt.Errorf("%w; undoing failed too: %w", cause, err)
		}
	}
	return cause
}
