package releasetest

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

func TestBuildCompilesAndCachesAnEarlierRelease(t *testing.T) {
	program := Build(t, Last)
	out, err := exec.Command(program, "version").CombinedOutput()
	if err != nil || !strings.Contains(string(out), Last) {
		t.Errorf("%s version: %v, %s", program, err, out)
	}
	if again := Build(t, Last+"^0"); again != program {
		t.Errorf("another name of the commit has %s, and not %s", again, program)
	}
}

// If the commit is missing, a test is skipped, or fails with REQUIRE_HISTORY=1.
func TestBuildSkipsOrFailsWithoutTheCommit(t *testing.T) {
	for require, want := range map[string]string{"": "--- SKIP", "1": "--- FAIL"} {
		if os.Getenv("RELEASETEST_MISSING") != "" {
			Build(t, "0123456789")
			t.Fatal("built what does not exist")
		}
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
		cmd.Env = append(os.Environ(), "RELEASETEST_MISSING=1", "WEFT_TEST_ALL=1", "REQUIRE_HISTORY="+require)
		out, _ := cmd.CombinedOutput() // one case is expected to fail
		if !strings.Contains(string(out), want) || !strings.Contains(string(out), "needs commit 0123456789") {
			t.Errorf("REQUIRE_HISTORY=%s: %s", require, out)
		}
	}
}

func TestOnceCreatesFileOnceAfterInterruptedRun(t *testing.T) {
	path := filepath.Join(t.TempDir(), "it")
	stopped := errors.New("stopped")
	half := func(dir string) error {
		return errors.Join(os.WriteFile(filepath.Join(dir, "it"), []byte("half"), 0o600), stopped)
	}
	if err := once(path, half); !errors.Is(err, stopped) {
		t.Fatal(err)
	}
	var made atomic.Int32
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			err := once(path, func(dir string) error {
				made.Add(1)
				return os.WriteFile(filepath.Join(dir, "it"), []byte("whole"), 0o600)
			})
			if b, read := os.ReadFile(path); err != nil || read != nil || string(b) != "whole" {
				t.Errorf("%v, %v, %q", err, read, b)
			}
		})
	}
	all.Wait()
	if left, _ := filepath.Glob(path + "*"); made.Load() != 1 || len(left) != 2 {
		t.Errorf("made %d times, left %v", made.Load(), left)
	}
}
