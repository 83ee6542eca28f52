package composefile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/safefile"
)

// ErrEdited means that somebody else has changed a file.
var ErrEdited = errors.New("was edited while weft ran")

// Edit is the change of one file of a project. Journals store it.
type Edit struct {
	Path          string
	Before, After []byte // nil stands for a file that does not exist
}

// Step returns the step that makes the change, unless the file has it already.
func (e Edit) Step() steps.Step { return e.step("# edit ") }

// UndoStep returns the step that reverses the change, unless the file lacks it.
func (e Edit) UndoStep() steps.Step {
	return Edit{Path: e.Path, Before: e.After, After: e.Before}.step("# restore ")
}

func (e Edit) step(action string) steps.Step {
	s := steps.Step{
		Line: action + e.Path,
		Do:   func(context.Context) error { return e.apply() },
		Skip: func(context.Context) bool { return hasContent(e.Path, e.After) },
	}
	switch {
	case e.After == nil:
		s.Line = steps.Line("rm", e.Path)
	case e.Before == nil:
		s.Line = "# write " + e.Path
	}
	return s
}

func (e Edit) apply() error {
	switch {
	case !hasContent(e.Path, e.Before):
		return fmt.Errorf("%s %w; repeat this command", e.Path, ErrEdited)
	case e.After == nil:
		return safefile.Remove(e.Path)
	case e.Before == nil:
		return safefile.Create(e.Path, e.After, 0o644) // Whoever runs Compose must read it, whatever root's umask is.
	}
	return Replace(e.Path, string(e.Before), string(e.After))
}

func hasContent(path string, content []byte) bool {
	present, err := safefile.ReadRegular(path, 2*MaxSize)
	if content == nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return err == nil && bytes.Equal(present, content)
}
