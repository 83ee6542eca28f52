package main

import (
	"bufio"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestMoveOutlastsRepeatedInterrupts(t *testing.T) {
	reader, writer := io.Pipe()
	release := program{err: writer}.outlastInterrupts()
	defer release()
	messages := bufio.NewReader(reader)
	for range 3 {
		if err := syscall.Kill(os.Getpid(), syscall.SIGINT); err != nil {
			t.Fatal(err)
		}
		if text, err := messages.ReadString(';'); !strings.Contains(text, "undoing") {
			t.Fatalf("got %q, %v", text, err)
		}
	}
}

func TestStatusNamesUnfinishedUpdate(t *testing.T) {
	var out strings.Builder
	p := program{out: &out, root: t.TempDir(), env: func(string) string { return "" }}
	dir := p.hostPath(defaultDataRoot)
	if err := os.CopyFS(dir, os.DirFS("internal/manage/move/testdata")); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(dir, "update-journal.json"), filepath.Join(dir, "weft-migrate-network.json")); err != nil {
		t.Fatal(err)
	}
	p.printUnfinishedMoves(t.Context())
	if got := out.String(); !strings.Contains(got, "its update was interrupted") || !strings.Contains(got, "weft network update shop -o mtu=") {
		t.Errorf("got %q", got)
	}
}

func TestQuestionEndsItsLineWithoutEcho(t *testing.T) {
	for answer, want := range map[string]bool{"": false, "n\n": false, "Y\n": true} {
		var out strings.Builder
		p := program{in: strings.NewReader(answer), err: &out}
		if got := p.confirm(t.Context(), "Go?"); got != want || out.String() != "Go? [y/N] \n" {
			t.Errorf("%q: got %v, %q", answer, got, out.String())
		}
	}
}
