package steps

import (
	"context"
	"io"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// runWithChild runs a program whose child writes a byte to a pipe, and then holds the pipe open.
func runWithChild(ctx context.Context, pipe *os.File) {
	p := Program{Name: "sh", Inherited: []*os.File{pipe}, EndsWithCaller: true}
	_, _ = p.Output(ctx, "-c", "(echo >&3; exec sleep 3600) & wait")
}

// checkChildEnds starts such a program, interrupts it, and waits until no process has the pipe.
func checkChildEnds(t *testing.T, start func(pipe *os.File) (interrupt func())) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	if err := r.SetDeadline(time.Now().Add(waittest.Timeout)); err != nil {
		t.Fatal(err)
	}
	interrupt := start(w)
	if _, err := r.Read(make([]byte, 1)); err != nil {
		t.Errorf("the child did not start: %v", err)
	}
	interrupt()
	_ = w.Close()
	if _, err := io.ReadAll(r); err != nil {
		t.Errorf("the child still runs: %v", err)
	}
}

func TestProgramsChildEndsOnCancellation(t *testing.T) {
	checkChildEnds(t, func(pipe *os.File) func() {
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			runWithChild(ctx, pipe)
			close(done)
		}()
		return func() {
			cancel()
			<-done
		}
	})
}

func TestProgramsChildEndsWhenCallerIsKilled(t *testing.T) {
	const isCaller = "WEFT_TEST_CALLER"
	if os.Getenv(isCaller) != "" {
		runWithChild(t.Context(), os.NewFile(3, "pipe"))
		return
	}
	checkChildEnds(t, func(pipe *os.File) func() {
		caller := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		caller.Env = append(os.Environ(), isCaller+"=1")
		caller.ExtraFiles = []*os.File{pipe}
		if err := caller.Start(); err != nil {
			t.Fatal(err)
		}
		return func() {
			_ = caller.Process.Kill()
			_ = caller.Wait()
		}
	})
}

func TestInterruptEndsChildOfQuery(t *testing.T) {
	checkChildEnds(t, func(pipe *os.File) func() {
		ctx, interrupt := context.WithCancel(t.Context())
		var query sync.WaitGroup
		query.Go(func() {
			_, _ = Program{Name: "sh", Inherited: []*os.File{pipe}}.Output(ctx, "-c", "(echo >&3; exec sleep 3600) & wait")
		})
		return func() {
			interrupt()
			query.Wait()
		}
	})
}
