package install

import (
	"context"
	"os"
	"path/filepath"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/safefile"
)

// runsSystemd reports whether the host has booted with systemd. root replaces "/" in tests.
func runsSystemd(root string) bool { return exists(filepath.Join("/", root, "run/systemd/system")) }

// isMasked reports whether the host's owner has turned a unit or a drop-in off, with a link to /dev/null.
func isMasked(file string) bool {
	target, _ := os.Readlink(file) // A file that is no link has no target.
	return target == os.DevNull
}

// writeSteps returns the step that writes a file, or none if it has that text.
func writeSteps(file, text string) []steps.Step {
	if present, err := os.ReadFile(file); err == nil && string(present) == text {
		return nil
	}
	return []steps.Step{{Line: "# write " + file, Do: func(context.Context) error { return safefile.Replace(file, []byte(text)) }}}
}

func removeFileStep(file string) steps.Step {
	return steps.Step{Line: steps.Line("rm", file), Do: func(context.Context) error { return safefile.Remove(file) }}
}

func systemctlStep(args ...string) steps.Step {
	return managerStep(append([]string{"systemctl"}, args...))
}
