package progress

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/testutil/terminaltest"
)

const erase = "\r\x1b[K"

// screen is a terminal with a running status line.
type screen struct {
	t       *testing.T
	line    *Line
	columns atomic.Int32

	mu      sync.Mutex
	written strings.Builder
}

func startScreen(t *testing.T, dumb bool) (*screen, context.Context) {
	t.Helper()
	s := &screen{t: t}
	s.columns.Store(80)
	s.line = &Line{Terminal: s, Columns: func() int { return int(s.columns.Load()) }, Dumb: dumb}
	ctx := s.line.Start(t.Context(), "weft x")
	t.Cleanup(func() { Stop(ctx) })
	return s, ctx
}

func (s *screen) Write(text []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.written.Write(text)
}

func (s *screen) print(text string) { _, _ = io.WriteString(s.line.Guard(s), text) }

// after lets time pass, and returns what was written since the last call.
func (s *screen) after(d time.Duration) string {
	synctest.Sleep(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.written.Reset()
	return s.written.String()
}

func (s *screen) wantAfter(d time.Duration, want string) {
	s.t.Helper()
	if got := s.after(d); got != want {
		s.t.Errorf("after %v: got %q, want %q", d, got, want)
	}
}

func TestLineAppearsWithinSecondOfSilenceAndGoesBeforeOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := startScreen(t, false)
		s.wantAfter(delay-time.Millisecond, "")
		s.wantAfter(time.Millisecond, "\rweft x: working (1 s)")
		s.wantAfter(time.Second, erase+"\rweft x: working (2 s)")
		s.print("result\n")
		s.wantAfter(delay-time.Millisecond, erase+"result\n")
		s.wantAfter(time.Millisecond, "\rweft x: working (1 s)")
		Stop(ctx)
		s.wantAfter(time.Hour, erase)
	})
}

func TestLineShowsLatestStepAndWaitsOnlyWithoutOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := startScreen(t, false)
		outer := Begin(ctx, "planning")
		inner := Begin(ctx, "reading %d", 1)
		WaitFor(ctx, "Docker")
		s.wantAfter(delay, "\rweft x: reading 1 (1 s)")
		inner.Update("reading %d", 2)
		s.wantAfter(refreshInterval, erase+"\rweft x: reading 2 (1 s)")
		inner.End()
		s.wantAfter(refreshInterval, erase+"\rweft x: planning (1 s)")
		outer.End()
		s.wantAfter(refreshInterval, erase+"\rweft x: waiting for Docker (1 s)")
	})
}

func TestLineLeavesTerminalToPromptsAndOtherJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := startScreen(t, false)
		s.print("unfinished")
		s.wantAfter(time.Minute, "unfinished")
		resume := Pause(ctx, "")
		resume()
		s.wantAfter(delay, "\rweft x: working (1 s)")
		resume = Pause(ctx, "type\x1b")
		s.wantAfter(time.Minute, erase+"weft x: type?\n")
		resume()
		s.wantAfter(delay, "\rweft x: working (1 s)")
		s.columns.Store(0)
		s.wantAfter(time.Minute, "")
		Stop(ctx)
		s.wantAfter(0, "")
	})
}

func TestDumbTerminalGetsNoEscapeSequence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := startScreen(t, true)
		const text = "weft x: working (1 s)"
		s.wantAfter(delay, "\r"+text)
		s.print("result\n")
		s.wantAfter(0, "\r"+strings.Repeat(" ", len(text))+"\rresult\n")
	})
}

func TestLineFitsTerminalAndHasOnlyPrintableText(t *testing.T) {
	for columns, want := range map[int32]string{
		80: "\rweft x: reading a?[2J???b (1 s)",
		31: "\rreading a?[2J???b (1 s)",
		20: "\rreading a?... (1 s)",
		5:  "\rread",
		1:  "",
	} {
		synctest.Test(t, func(t *testing.T) {
			s, ctx := startScreen(t, false)
			s.columns.Store(columns)
			Begin(ctx, "reading %s", "a\x1b[2J\n\t界b")
			s.wantAfter(delay, want)
		})
	}
}

func TestOutputWithoutStatusLinesIsUnchanged(t *testing.T) {
	for _, dumb := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s, ctx := startScreen(t, dumb)
			var want strings.Builder
			for i := range 4 {
				synctest.Sleep(time.Duration(i) * time.Second)
				text := fmt.Sprintf("line %d\r\n", i)
				s.print(text)
				want.WriteString(text)
			}
			Stop(ctx)
			all := s.after(0)
			if got := terminaltest.WithoutStatusLines(all); got != want.String() || got == all {
				t.Errorf("got %q from %q", got, all)
			}
		})
	}
}
