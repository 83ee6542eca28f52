package main

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// The plugin runs the initialization of every package, also of those that only commands use.
func TestPackagesAllocateLittleAtStart(t *testing.T) {
	const (
		module = "github.com/weftnet/weft/"
		// These limits are in bytes.
		mostForCommands = 16 << 10 // for each package below cmd
		mostForAll      = 512 << 10
	)
	cmd := exec.CommandContext(t.Context(), servetest.Program, "version")
	cmd.Env = append([]string{"GODEBUG=inittrace=1"}, servetest.ProgramEnv...)
	trace, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, trace)
	}
	total := 0
	for line := range strings.Lines(string(trace)) {
		var name, start, duration string
		var size int
		if _, err := fmt.Sscanf(line, "init "+module+"%s %s ms, %s ms clock, %d bytes", &name, &start, &duration, &size); err != nil {
			continue
		}
		if name == "cmd/weft" || strings.Contains(name, "test") { // These have the variables of tests.
			continue
		}
		total += size
		if strings.HasPrefix(name, "cmd/") && size > mostForCommands {
			t.Errorf("%s allocates %d bytes at the start; use lazyregexp or sync.OnceValue", name, size)
		}
	}
	if total == 0 || total > mostForAll {
		t.Errorf("weft's packages allocate %d bytes at the start, want at most %d:\n%s", total, mostForAll, trace)
	}
}

func TestLazyRegularExpressionsCompile(t *testing.T) {
	if len(lazyregexp.Declared()) == 0 {
		t.Fatal("the program declares no expression")
	}
	for _, compile := range lazyregexp.Declared() {
		compile() // It panics with the pattern.
	}
}

func TestPluginBuildsOnlyItsOwnCommand(t *testing.T) {
	commands := testProgram(t, nil).commandsFor([]string{"serve", "--state", "/var/lib/weft"}).Commands()
	if len(commands) != 1 || commands[0].Name() != "serve" {
		t.Errorf("got %d commands", len(commands))
	}
}
