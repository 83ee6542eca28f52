package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/logs"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/supervise"
)

// These are the paths of the default instance. Other instances append "-" and their name.
const (
	DefaultState  = "/var/lib/weft"
	DefaultSocket = "/run/docker/plugins/weft.sock"
)

// AdminSocket is the file name of the admin socket in the state directory.
const AdminSocket = "admin.sock"

// Process is what the daemon needs from the process in which it runs.
type Process struct {
	// Version and Commit identify the build in the log and in the status.
	Version, Commit string
	// Root is "/", or a test's directory. The default paths and the service's EnvironmentFile are below it.
	Root string
	// Env returns the value of an environment variable.
	Env func(name string) string
	// Out receives the log, and Err its errors.
	Out, Err io.Writer
	// Exit ends the process at once after a panic. It may be nil if nothing panics.
	Exit func()
	// DropPrivileges drops the capabilities that the daemon does not need. It may be nil.
	DropPrivileges func() error
}

// Run runs the plugin. It returns when ctx ends, or if it cannot listen.
func Run(ctx context.Context, p Process, s Settings) error {
	clock.FollowOffset(p.Env(clock.OffsetVariable))
	s.normalize()
	s.ignoredLines = p.ignoredSettingLines()
	chosen := s.state != ""
	if err := s.adoptLegacyState(ctx); err != nil && !chosen { // Continuing with a new state would abandon the legacy state.
		return fmt.Errorf("%w; fix that, or choose a directory with --state", err)
	}
	s.complete()
	s.managed = managedPluginID(s.state) != ""
	log, lines := logs.New(s.logFormat, p.Out, p.Err)
	if l, err := logrus.ParseLevel(s.logLevel); err == nil { // Settings.warnings reports an invalid level.
		log.SetLevel(l)
	}
	for _, warning := range s.warnings() {
		log.Errorf("setting %s", warning)
	}
	if p.DropPrivileges != nil {
		if err := p.DropPrivileges(); err != nil {
			log.WithError(err).Warn("dropping privileges failed; continuing with more than needed")
		}
	}
	err := runDaemon(ctx, p, s, log, lines, 0)
	for errors.Is(err, errLockYielded) {
		log.Warn(err)
		err = runDaemon(ctx, p, s, log, lines, yieldPause)
	}
	return err
}

// runDaemon serves until ctx ends, or until the daemon yields the instance lock to another plugin. It waits for pause
// before it reads its records.
func runDaemon(ctx context.Context, p Process, s Settings, log *logrus.Logger, lines *logs.Log, pause time.Duration) error {
	s.beforeEngine = s.managed && !engineRunning() // A starting dockerd continues as soon as the plugin listens.
	// The admin socket is opened first, because Docker reports the plugin as enabled as soon as the plugin socket
	// exists.
	commands, commandsErr := listenForCommands(s.state)
	l, err := plugin.Listen(s.socket)
	if err != nil {
		if commandsErr == nil {
			_ = commands.Close()
		}
		return err
	}
	log.WithFields(logrus.Fields{"version": p.Version, "commit": p.Commit, "instance": s.instance, "socket": s.socket, "state": s.state}).Info("listening")

	d := newDaemon(p, s, log, lines)
	if pause == 0 { // Docker registers a process only at its start, not after it has yielded the lock.
		d.keepRegistration()
	}
	defer d.close() //nolint:contextcheck // ctx is already canceled when close runs.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	d.yieldLock = func() { cancel(errLockYielded) }
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return d.mux.Serve(ctx, l) })
	g.Go(func() error {
		err := commandsErr
		if err == nil {
			err = admin.Serve(ctx, commands, d.adminCalls(), log)
		}
		if err != nil { // Networks work without the admin socket.
			log.WithError(fmt.Errorf("serve status: %w", err)).Error("`weft status` will not work")
		}
		return nil
	})
	g.Go(func() error {
		if pause == 0 || supervise.Sleep(ctx, pause) {
			d.run(ctx)
		}
		return nil
	})
	err = g.Wait()
	log.Info("stopped")
	if errors.Is(context.Cause(ctx), errLockYielded) {
		return errLockYielded
	}
	return err
}

// listenForCommands opens the admin socket in the state directory, which only root may enter.
func listenForCommands(state string) (net.Listener, error) {
	if err := os.MkdirAll(state, 0o700); err != nil {
		return nil, err
	}
	return plugin.Listen(filepath.Join(state, AdminSocket))
}
