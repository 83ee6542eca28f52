//go:build e2e

package harness

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// unportable matches what a file's name should not take from a test's. One colon or quote fails the upload of an
// artifact to GitHub.
var unportable = regexp.MustCompile(`[^\w.-]`)

// keepLog writes the log of a machine's engine to the directory E2E_LOGS, if that is set.
func (m *Machine) keepLog(tb testing.TB, log []byte) {
	tb.Helper()
	dir := os.Getenv("E2E_LOGS")
	if dir == "" {
		return
	}
	// Machines can have the same name, but not the same directory.
	name := unportable.ReplaceAllString(tb.Name()+"_"+filepath.Base(m.Dir), "_") + ".log"
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, name), log, 0o644)); err != nil {
		tb.Log(err)
	}
}
