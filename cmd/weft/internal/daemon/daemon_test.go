package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/admin"
)

// After a panic, the process reports it and exits, but not during its first minute, when Docker would disable the
// plugin.
func TestDaemonReportsPanicAndExitsAfterMinUptime(t *testing.T) {
	for age, want := range map[time.Duration]time.Duration{time.Hour: crashReplyDelay, 5 * time.Second: 55 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			log, _ := test.NewNullLogger()
			ended := make(chan time.Time, 1)
			d := newDaemon(Process{Exit: func() { ended <- time.Now() }}, Settings{}, log, nil)
			time.Sleep(age)
			begun := time.Now()
			d.crash("NetworkDriver.Join")
			d.crash("NetworkDriver.Leave")
			doc, err := d.status(t.Context(), nil)
			if doc := doc.(hoststatus.Host); err != nil || doc.Phase != hoststatus.Failed || !strings.Contains(doc.Error, "NetworkDriver.Join") {
				t.Errorf("status: %+v, %v", doc, err)
			}
			if got := (<-ended).Sub(begun); got != want {
				t.Errorf("a process of %v has ended after %v, want %v", age, got, want)
			}
		})
	}
}

// A script runs `weft cluster token` right after `docker plugin enable`, which does not wait for the recovery.
func TestAdminCallsWaitForDaemonRecovery(t *testing.T) {
	for _, c := range []struct {
		name     string
		recovery time.Duration
		answered time.Duration
		want     string
	}{
		{"the answer follows the first attempt", time.Second, time.Second, "disk full"},
		{"a long start is reported", time.Minute, briefWait, "reading its records"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log, _ := test.NewNullLogger()
				d := newDaemon(Process{}, Settings{}, log, nil)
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
