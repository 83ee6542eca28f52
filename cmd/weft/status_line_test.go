package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/testutil/terminaltest"
)

// serveSilence returns a socket that accepts connections and never responds. It calls onRequest for each that has sent
// something.
func serveSilence(t *testing.T, onRequest func()) (socket string) {
	t.Helper()
	socket = filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(t.Context(), func() { _ = conn.Close() })
			if _, err := conn.Read(make([]byte, 1)); err == nil {
				onRequest()
			}
		}
	}()
	return socket
}

func TestCommandSaysWhatItWaitsForOnTerminal(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		"set":              "weft set: waiting for Docker",
		"logs --socket %s": "weft logs: waiting for the plugin",
	} {
		silent := serveSilence(t, func() {})
		master, tty := openTerminal(t, 80)
		p := testProgram(t, map[string]string{"DOCKER_HOST": "unix://" + silent, "TERM": "xterm"})
		p.out, p.err = tty, tty
		ctx, interrupt := context.WithCancel(t.Context())
		go func() {
			run(ctx, strings.Fields(strings.Replace(command, "%s", silent, 1)), p)
			_ = tty.Close()
		}()
		screen := bufio.NewReader(master)
		var shown string
		for !strings.Contains(shown, want) {
			more, err := screen.ReadString(')')
			shown += more
			if err != nil {
				t.Fatalf("weft %s has ended with %q", command, shown)
			}
		}
		interrupt()
		rest, _ := io.ReadAll(screen) // Closing tty ends the read with EIO.
		left := terminaltest.WithoutStatusLines(shown + string(rest))
		if left != "" && left != "weft: interrupted\r\n" {
			t.Errorf("weft %s leaves %q", command, left)
		}
	}
}

// afterSilence returns what a terminal shows after a command has done nothing but call during. A nil out is the terminal.
func afterSilence(t *testing.T, command string, out io.Writer, during func(context.Context, program)) string {
	t.Helper()
	master, tty := openTerminal(t, 80)
	synctest.Test(t, func(t *testing.T) {
		p := testProgram(t, nil)
		p.in, p.out, p.err = strings.NewReader(""), out, tty
		if out == nil {
			p.out = tty
		}
		p = p.withStatusLine()
		c, flags, err := p.commands().Find(strings.Fields(command))
		if err == nil {
			err = c.ParseFlags(flags)
		}
		if err != nil {
			t.Fatal(err)
		}
		ctx := p.startStatusLine(t.Context(), c)
		during(ctx, p)
		progress.Stop(ctx)
	})
	if err := tty.Close(); err != nil {
		t.Fatal(err)
	}
	shown, _ := io.ReadAll(master) // Closing tty ends the read with EIO.
	return string(shown)
}

func TestStatusLineIsNotForPipelinesDocumentsOrServe(t *testing.T) {
	reader, pipe, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = reader.Close(), pipe.Close() }()
	var file strings.Builder
	for _, c := range []struct {
		command string
		out     io.Writer
		want    bool
	}{
		{"doctor", nil, true},
		{"network create lan", nil, true},
		{"status -o wide", nil, true},
		{"doctor", &file, true},
		{"doctor", pipe, false},
		{"doctor --json", nil, false},
		{"status -o YAML", nil, false},
		{"serve", nil, false},
	} {
		shown := afterSilence(t, c.command, c.out, func(context.Context, program) { time.Sleep(time.Second - time.Millisecond) })
		if got := shown != ""; got != c.want || file.Len() > 0 {
			t.Errorf("weft %s to %T: the terminal has %q, and the file %q", c.command, c.out, shown, file.String())
		}
	}
}

// slowTypist is a user who types each byte after a minute.
type slowTypist struct{ io.Reader }

func (u slowTypist) Read(text []byte) (int, error) {
	time.Sleep(time.Minute)
	return u.Reader.Read(text[:1])
}

func TestStatusLineStaysAwayWhileCommandReadsInput(t *testing.T) {
	for name, read := range map[string]func(context.Context, program){
		"question": func(ctx context.Context, p program) { p.confirm(ctx, "Go?\n") },
		"token":    func(ctx context.Context, p program) { _, _ = p.readToken(ctx) },
		"policy":   func(ctx context.Context, p program) { _, _ = p.readPolicy(ctx, "-") },
	} {
		shown := afterSilence(t, "policy set", nil, func(ctx context.Context, p program) {
			p.in = slowTypist{strings.NewReader("y\n")}
			read(ctx, p)
			_, _ = fmt.Fprintln(p.out, "read")
			time.Sleep(time.Second)
		})
		before, after, _ := strings.Cut(shown, "read\r\n")
		if strings.Contains(before, "working") || !strings.Contains(after, "working") {
			t.Errorf("%s: the terminal has %q", name, shown)
		}
	}
}
