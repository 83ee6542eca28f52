package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/netnstest"
	"github.com/weftnet/weft/internal/overview"
	"github.com/weftnet/weft/internal/servetest"
	"github.com/weftnet/weft/internal/store"
)

// TestCrash: after a panic, the process reports it and ends, but not while the engine starts it.
func TestCrash(t *testing.T) {
	for age, want := range map[time.Duration]time.Duration{time.Hour: crashReplyDelay, 5 * time.Second: 55 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			log, _ := test.NewNullLogger()
			ended := make(chan time.Time, 1)
			d := newDaemon(settings{}, log, nil, func() { ended <- time.Now() })
			time.Sleep(age)
			begun := time.Now()
			d.crash("NetworkDriver.Join")
			d.crash("NetworkDriver.Leave")
			doc, err := d.status(t.Context(), nil)
			if doc := doc.(overview.Host); err != nil || doc.Phase != overview.Failed || !strings.Contains(doc.Error, "NetworkDriver.Join") {
				t.Errorf("status: %+v, %v", doc, err)
			}
			if got := (<-ended).Sub(begun); got != want {
				t.Errorf("a process of %v has ended after %v, want %v", age, got, want)
			}
		})
	}
}

// A script runs `weft cluster token` right after `docker plugin enable`, which does not wait for the recovery.
func TestCommandsWaitForStart(t *testing.T) {
	for _, c := range []struct {
		name     string
		recovery time.Duration
		answered time.Duration
		want     string
	}{
		{"the answer follows the first attempt", time.Second, time.Second, "disk full"},
		{"a long start is reported", time.Minute, maxStartWait, "still reading its records"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log, _ := test.NewNullLogger()
				d := newDaemon(settings{}, log, nil, func() {})
				attempt := time.AfterFunc(c.recovery, func() {
					err := errors.New("disk full")
					d.failed(err)
					d.ready(err)
				})
				defer attempt.Stop()
				begun := time.Now()
				_, err := d.adminCalls()[admin.PathToken](t.Context(), nil)
				if err == nil || !strings.Contains(err.Error(), c.want) {
					t.Errorf("got %v, want %q", err, c.want)
				}
				if got := time.Since(begun); got != c.answered {
					t.Errorf("answered after %v, want %v", got, c.answered)
				}
			})
		})
	}
}

func TestStateDirectoryIsPrivate(t *testing.T) {
	t.Parallel()
	state := filepath.Join(t.TempDir(), "state")
	l, err := listenForCommands(state)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	info, err := os.Stat(state)
	if err != nil {
		t.Fatal(err)
	}
	if got := info.Mode().Perm(); got != 0o700 {
		t.Errorf("mode %o, want 700", got)
	}
}

// The state of a release without instances belongs to the default instance.
func TestServeStateWithoutInstance(t *testing.T) {
	t.Parallel()
	netnstest.Enter(t)
	dir := t.TempDir()
	begin := func(args ...string) *servetest.Plugin {
		return servetest.StartCommand(t, dir, servetest.ServeCommand(dir, args...))
	}
	p := begin("--scope", "local")
	p.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"n1","Options":{},"IPv4Data":[{"Pool":"10.7.0.0/24","Gateway":"10.7.0.1/24"}]}`)
	p.Stop(t)
	db, err := store.Open(dir+"/weft.db", store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(db.Delete(t.Context(), instanceKey), db.Close()); err != nil {
		t.Fatal(err)
	}
	p = begin("--scope", "global")
	status, m := p.Call(t, "NetworkDriver.Leave", leaveNothing)
	if text := fmt.Sprint(m["Err"]); status != 500 || !strings.Contains(text, "belongs to instance local") || !strings.Contains(text, "set INSTANCE=local") {
		t.Errorf("the state of before: %d %v", status, m)
	}
	p.Stop(t)
	p = begin("--scope", "global", "--instance", "local")
	p.Must(t, "NetworkDriver.Leave", leaveNothing)
	p.Stop(t)
}
