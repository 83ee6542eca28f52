package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/testutil/enginetest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/overlay"
)

// someToken is the token of a host that does not exist.
var someToken = overlay.JoinConfig{Keys: [][]byte{make([]byte, 32)}, Peers: []string{"192.0.2.1:7947"}}.String()

// validArguments has arguments with which a command gets as far as its first request. Other commands need none.
var validArguments = map[string]string{
	"address forget": "web", "address pin": "web", "address release": "--stranded", "address rename": "web app",
	"address reserve": "web 192.0.2.9", "address static": "192.0.2.9", "address takeover": "nas",
	"cluster forget": "nas", "cluster join": someToken, "drain": "web", "explain": "web db", "expose": "shop 192.0.2.9",
	"identity adopt": "00:04:00:01:02:03:04:05:06:07:08:09:0a:0b:0c:0d:0e:0f --yes", "migrate": "--network shop",
	"network antispoof": "shop on", "network create": "shop", "network follow-router": "shop on", "network forget": "0123456789ab",
	"network update": "shop -o mtu=1400", "ping": "web db",
	"policy forget": "shop", "policy set": "shop -", "policy show": "shop", "policy suggest": "shop", "policy test": "web db",
	"policy try": "shop -", "publish": "web 80:80", "uninstall": "--all", "unpublish": "web 80:80", "upgrade": "bundle",
}

// hostCommands returns the commands below c that work on the host.
func hostCommands(c *cobra.Command) (list []*cobra.Command) {
	if inspectsOrManages(c) && !strings.HasSuffix(c.Use, " COMMAND") {
		list = append(list, c)
	}
	for _, sub := range c.Commands() {
		list = append(list, hostCommands(sub)...)
	}
	return list
}

// respondWithOneContainer is an engine without plugins.
func respondWithOneContainer(w http.ResponseWriter, r *http.Request) {
	const container = `{"Id":"web","Names":["/web"],"State":"running","NetworkSettings":{"Networks":{"shop":{"EndpointID":"e1"}}}}`
	switch {
	case strings.Contains(r.URL.Path, "/plugins/"):
		w.WriteHeader(http.StatusNotFound)
	case strings.HasSuffix(r.URL.Path, "/containers/json"):
		_, _ = io.WriteString(w, "["+container+"]")
	case slices.Contains([]string{"networks", "plugins"}, path.Base(r.URL.Path)):
		_, _ = io.WriteString(w, "[]")
	default:
		_, _ = io.WriteString(w, "{}")
	}
}

func TestInterruptEndsEveryCommandThatWaitsForResponse(t *testing.T) {
	netnstest.Enter(t)
	t.Chdir(t.TempDir())
	responding := enginetest.Serve(t, http.HandlerFunc(respondWithOneContainer))
	for _, c := range hostCommands(testProgram(t, nil).commands()) {
		name := strings.TrimPrefix(c.CommandPath(), "weft ")
		for _, hangs := range []string{"Docker", "the plugin"} {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			engine := serveSilence(t, interrupt)
			args := strings.Fields(name + " " + validArguments[name])
			if hangs == "the plugin" {
				// cluster join refuses the flag, and the other two first need Compose.
				if c.Flag("socket") == nil || slices.Contains([]string{"cluster join", "policy groups", "policy init"}, name) {
					continue
				}
				args = append(args, "--socket", engine)
				engine = responding
			}
			var out strings.Builder
			p := testProgram(t, map[string]string{"DOCKER_HOST": "unix://" + engine})
			p.superuser = true
			p.in, p.out, p.err = strings.NewReader("policy=closed\n"), &out, &out
			code := run(ctx, args, p)
			if code != 1 || out.String() != "weft: interrupted\n" {
				t.Errorf("weft %s while %s hangs: exit code %d, %q", name, hangs, code, out.String())
			}
		}
	}
	if left, _ := os.ReadDir("."); len(left) > 0 {
		t.Errorf("the commands have left %v", left)
	}
}

// endlessInput is a standard input at which the user presses Ctrl-C instead of typing.
type endlessInput struct {
	interrupt func()
	testEnd   <-chan struct{}
}

func (in endlessInput) Read([]byte) (int, error) {
	in.interrupt()
	<-in.testEnd
	return 0, io.EOF
}

func TestInterruptEndsCommandThatReadsInput(t *testing.T) {
	for _, command := range []string{"secret add", "policy set shop -", "policy try shop -", "cluster join"} {
		ctx, interrupt := context.WithCancel(t.Context())
		var out strings.Builder
		p := testProgram(t, nil)
		p.in, p.out, p.err = endlessInput{interrupt, t.Context().Done()}, &out, &out
		if code := run(ctx, strings.Fields(command), p); code != 1 || !strings.HasSuffix(out.String(), ": interrupted\n") {
			t.Errorf("weft %s: exit code %d, %q", command, code, out.String())
		}
	}
}

func TestInterruptedCommandStillSaysWhatBecameOfItsChanges(t *testing.T) {
	ctx, interrupt := context.WithCancelCause(t.Context())
	const unrelated = "query: context canceled"
	if got := withPlainInterrupt(ctx, unrelated); got != unrelated {
		t.Errorf("without a signal: got %q", got)
	}
	interrupt(errors.New("interrupt signal received"))
	for message, want := range map[string]string{
		"query a: context canceled\nquery b: interrupt signal received": "interrupted",
		"query: context canceled; undoing failed too: busy":             "interrupted; undoing failed too: busy",
		"the routes are withdrawn; repeat the command":                  "the routes are withdrawn; repeat the command",
	} {
		if got := withPlainInterrupt(ctx, message); got != want {
			t.Errorf("%q: got %q, want %q", message, got, want)
		}
	}
}

func TestInterruptKeepsClauseThatReportsChange(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	for _, message := range []string{
		"weft is upgraded, but keeps its earlier settings: query: context canceled",
		"busy; undoing failed too: docker: context canceled",
	} {
		if got := withPlainInterrupt(ctx, message); got != message {
			t.Errorf("got %q, want %q", got, message)
		}
	}
}

func TestInterruptAfterChangeDoesNotHideIt(t *testing.T) {
	const id = "0123456789ab"
	for _, c := range []struct{ command, change, want string }{
		{"policy set " + id + " -", "closed", "policy updated"},
		{"connections " + id + " --record 1h --json", id, id},
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		var changed atomic.Bool
		plugin := enginetest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == admin.PathStatus {
				_, _ = io.WriteString(w, "{}")
				return
			}
			if request, _ := io.ReadAll(r.Body); strings.Contains(string(request), c.change) {
				changed.Store(true)
			}
			_, _ = io.WriteString(w, `[{"id":"`+id+`"}]`)
		}))
		p := programWithEngine(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if changed.Load() {
				interrupt()
			}
			respondWithOneContainer(w, r)
		}))
		var out strings.Builder
		p.in, p.out, p.err = strings.NewReader("policy=closed\n"), &out, &out
		code := run(ctx, strings.Fields(c.command+" --socket "+plugin), p)
		if ctx.Err() == nil {
			t.Errorf("weft %s was not interrupted", c.command)
		}
		if code != 0 || !strings.Contains(out.String(), c.want) {
			t.Errorf("weft %s: exit code %d, %q", c.command, code, out.String())
		}
	}
}

func TestInterruptIsNotTakenForMissingCompose(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for name, text := range map[string]string{"compose.yaml": "services: {}\n", "docker": "#!/bin/sh\n: >started; exec sleep 3600\n"} {
		if err := os.WriteFile(name, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	mux := http.NewServeMux()
	mux.HandleFunc("/", respondWithOneContainer)
	mux.HandleFunc("/info", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"DockerRootDir": %q, "Containers": 1}`, dir)
	})
	p := programWithEngine(t, mux)
	p.out, p.err = &out, &out
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	exited := make(chan int, 1)
	go func() { exited <- run(ctx, []string{"migrate", "--undo"}, p) }()
	waittest.For(t, "the start of Compose", func() error {
		_, err := os.Stat("started")
		return err
	})
	interrupt()
	if code := <-exited; code != 1 || out.String() != "weft: interrupted\n" {
		t.Errorf("exit code %d, %q", code, out.String())
	}
}
