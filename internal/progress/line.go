// Package progress tells the user at a terminal what a slow command is doing. The command has one status line, which
// appears while it prints nothing, and is erased before it prints again.
//
// The line travels in the context, so any code can name its step. Without a line, as in the plugin or in a pipe, that
// does nothing.
//
// Entry points: [Line.Start], [Line.Guard], [Begin], [WaitFor], [Pause], [Stop].
package progress

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

const (
	// delay is how long a command may be silent before the line appears.
	delay = 600 * time.Millisecond
	// refreshInterval is how often the line is compared with the present step.
	refreshInterval = 200 * time.Millisecond
)

// Line is a status line. It ignores errors, because a lost terminal must not stop a command.
type Line struct {
	Terminal io.Writer
	// Columns returns the terminal's present width, or 0 while the terminal belongs to another program.
	Columns func() int
	// Dumb means that the terminal knows no escape sequences.
	Dumb bool

	mu         sync.Mutex
	title      string
	steps      []*Step   // the unfinished steps, in the order in which they began
	quietSince time.Time // the time of the last output or input
	midLine    bool      // whether the last output has left its line unfinished
	pauses     int       // how many callers of Pause have not resumed yet
	shown      string    // the text that is on the screen
	timer      *time.Timer
	stopped    bool
}

type lineKey struct{}

// Start lets the line appear until Stop is called, and returns a context that has it. title is the command's name.
func (l *Line) Start(ctx context.Context, title string) context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.title = title
	l.quietSince = time.Now()
	l.timer = time.AfterFunc(refreshInterval, l.refresh)
	return context.WithValue(ctx, lineKey{}, l)
}

// lineOf returns the line of a context, or nil.
func lineOf(ctx context.Context) *Line {
	l, _ := ctx.Value(lineKey{}).(*Line)
	return l
}

// Stop erases the line for good: the command ends, or goes on printing until the user ends it.
func Stop(ctx context.Context) {
	l := lineOf(ctx)
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
	l.timer.Stop()
	l.eraseLocked()
}

// Pause leaves the terminal to the user or to another program until resume is called. It prints note in the place of the
// line, unless that is empty. The cursor must be at the beginning of a line afterwards.
func Pause(ctx context.Context, note string) (resume func()) {
	l := lineOf(ctx)
	if l == nil {
		return func() {}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pauses++
	l.eraseLocked()
	if note != "" {
		_, _ = fmt.Fprintln(l.Terminal, plain(l.title+": "+note))
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.pauses--
		l.midLine = false
		l.quietSince = time.Now()
	}
}

// Guard returns a writer that erases the line before it writes to w. All output to the terminal must pass through one.
func (l *Line) Guard(w io.Writer) io.Writer { return guard{line: l, out: w} }

type guard struct {
	line *Line
	out  io.Writer
}

func (g guard) Write(text []byte) (int, error) {
	if len(text) == 0 {
		return 0, nil
	}
	l := g.line
	l.mu.Lock()
	defer l.mu.Unlock()
	l.eraseLocked()
	n, err := g.out.Write(text)
	l.midLine = text[len(text)-1] != '\n'
	l.quietSince = time.Now()
	return n, err
}

// refresh draws the line if it is due and has changed, and schedules its next call.
func (l *Line) refresh() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		return
	}
	l.timer.Reset(refreshInterval)
	quiet := time.Since(l.quietSince)
	if l.pauses > 0 || l.midLine || quiet < delay {
		return
	}
	columns := l.Columns()
	if columns == 0 {
		l.shown = "" // The other program has moved the cursor.
		return
	}
	text := fit(l.title, l.presentStepLocked(), quiet, columns-1) // Some terminals wrap as soon as the last column is written.
	if text != l.shown {
		_, _ = io.WriteString(l.Terminal, l.erasureLocked()+"\r"+text) // With a single write, the line does not flicker.
		l.shown = text
	}
}

func (l *Line) eraseLocked() {
	if l.shown != "" {
		_, _ = io.WriteString(l.Terminal, l.erasureLocked())
		l.shown = ""
	}
}

// erasureLocked returns the characters that remove the shown text, and put the cursor in the first column.
func (l *Line) erasureLocked() string {
	switch {
	case l.shown == "":
		return ""
	case l.Dumb:
		return "\r" + strings.Repeat(" ", len(l.shown)) + "\r"
	}
	return "\r\x1b[K"
}

// fit returns the text of the line in at most width columns. It drops the title first, and then shortens the step.
func fit(title, step string, quiet time.Duration, width int) string {
	const ellipsis = "..."
	step = plain(step)
	seconds := fmt.Sprintf(" (%.0f s)", quiet.Round(time.Second).Seconds())
	if whole := title + ": " + step + seconds; len(whole) <= width {
		return whole
	}
	room := width - len(seconds)
	switch {
	case len(step) <= room:
		return step + seconds
	case room > len(ellipsis):
		return step[:room-len(ellipsis)] + ellipsis + seconds
	}
	return step[:min(len(step), width)]
}

// plain replaces all but printable ASCII, so that a name cannot control the terminal, and each byte takes one column.
func plain(text string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, text)
}
