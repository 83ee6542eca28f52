package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/logs"
	"github.com/weftnet/weft/internal/loops"
	"github.com/weftnet/weft/internal/metrics"
	"github.com/weftnet/weft/internal/overview"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/restore"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/internal/trial"
	"github.com/weftnet/weft/ipam"
)

const (
	// maxRecoveryBackoff is the longest pause between two attempts to recover.
	maxRecoveryBackoff = 30 * time.Second
	// maxStartWait is how long a command waits for a plugin that is starting. It leaves a part of the 10 s that
	// a request may take.
	maxStartWait = 8 * time.Second
)

// daemon is the plugin behind the two sockets.
type daemon struct {
	settings settings
	log      *logrus.Logger
	lines    *logs.Log // what log has written
	mux      *plugin.Mux
	metrics  *metrics.Metrics // nil without METRICS
	loops    *loops.Group
	trials   *trial.Trials
	restorer *restore.Restorer
	started  time.Time
	exit     func() // ends the process
	crashing sync.Once

	attempted    chan struct{} // closed when the first attempt to recover has ended
	firstAttempt sync.Once

	mu         sync.Mutex  // guards the fields below
	components *components // nil until recovered
	err        error       // the error of the last attempt to recover
}

func newDaemon(s settings, log *logrus.Logger, lines *logs.Log, exit func()) *daemon {
	d := &daemon{settings: s, log: log, lines: lines, started: time.Now(), exit: exit, attempted: make(chan struct{})}
	c := plugin.Config{Log: log, Panicked: d.crash}
	if d.metrics = d.newMetrics(); d.metrics != nil {
		c.Observe = d.metrics.Call
	}
	d.mux = plugin.New(c)
	d.loops = &loops.Group{Log: log, Panicked: d.crash}
	d.trials = &trial.Trials{Call: d.mux.Call, Host: d.host, Reports: d.reports, Log: log}
	d.restorer = d.newRestorer()
	d.mux.Constant(plugin.PathNetworkCapabilities, driver.Capabilities(s.scope == scopeGlobal))
	d.mux.Constant(plugin.PathIpamCapabilities, ipam.Capabilities)
	d.mux.Constant(plugin.PathAddressSpaces, ipam.Spaces)
	return d
}

const (
	// crashReplyDelay lets the reply to the failed call go out before the process exits.
	crashReplyDelay = 200 * time.Millisecond
	// minUptime is how long the process must have run before it exits after a panic. The engine restarts a plugin
	// at once, but disables one that exits during its start.
	minUptime = time.Minute
)

// crash ends the process after a panic, because a mutex may stay locked forever. All state is on disk and in the
// kernel, where the next process finds it. Until the exit, calls fail with the reason.
func (d *daemon) crash(what string) {
	d.crashing.Do(func() {
		wait := max(crashReplyDelay, minUptime-time.Since(d.started))
		time.AfterFunc(wait, d.exit) // first, because the calls below may block forever too
		err := fmt.Errorf("weft failed in %s and restarts within %v; see the engine's log", what, wait.Round(time.Second))
		d.failed(err)
		d.ready(err)
	})
}

// run recovers, lets the waiting calls continue, and runs the loops until ctx ends. While recovery
// fails, calls are answered with the reason, and run keeps trying: the problem may be solved (a
// full disk) or pass (the previous process still has the files open).
func (d *daemon) run(ctx context.Context) {
	defer func() {
		if p := recover(); p != nil {
			d.log.WithField("stack", string(debug.Stack())).Errorf("panic: %v", p)
			d.crash("reading its state")
		}
	}()
	d.serveWeb(ctx)
	start := time.Now()
	for wait := time.Second; ; wait = min(2*wait, maxRecoveryBackoff) {
		p, err := recoverComponents(ctx, d.settings, d.log)
		if err == nil {
			debug.FreeOSMemory() // reading all records took several times the memory that they need
			d.recovered(p)
			d.log.WithField("duration", time.Since(start)).Info("recovered, serving")
			break
		}
		fresh := d.failed(err) // first, so that the status has the reason before any call fails
		d.ready(err)
		if fresh {
			d.log.WithError(err).Error("recovery failed; every call fails with this error until it is solved")
		}
		if !loops.Sleep(ctx, wait) {
			d.loops.Wait()
			return
		}
	}
	for name, run := range d.components.loops() {
		d.loops.Go(ctx, name, run)
	}
	d.autoRestore(ctx)
	d.trials.Recover(ctx)
	d.loops.Wait()
}

func (d *daemon) recovered(p *components) {
	d.mu.Lock()
	d.components, d.err = p, nil
	d.mu.Unlock()
	p.driver.Register(d.mux)
	p.ipam.Register(d.mux)
	d.mux.Notice(plugin.PathIpamCapabilities, swarm.Election(p.ipam.Elected))
	d.mux.Notice(plugin.PathNetworkCapabilities, swarm.Election(p.cluster.Elected))
	d.ready(nil)
}

// ready lets the waiting calls of the engine and the waiting commands continue. With an error, they fail.
func (d *daemon) ready(err error) {
	d.mux.Ready(err)
	d.firstAttempt.Do(func() { close(d.attempted) })
}

// afterStart delays a call while the plugin is starting. `docker plugin enable` returns as soon as the plugin's
// socket exists, so the next command of a script may arrive before the records are read.
func (d *daemon) afterStart(call admin.Call) admin.Call {
	return func(ctx context.Context, body []byte) (any, error) {
		select {
		case <-d.attempted:
		case <-time.After(maxStartWait):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		return call(ctx, body)
	}
}

// failed records err, and reports whether it differs from the previous error.
func (d *daemon) failed(err error) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	fresh := d.err == nil || d.err.Error() != err.Error()
	d.err = err
	return fresh
}

// close is called after the last call and the last repair.
func (d *daemon) close() {
	if d.components == nil {
		return
	}
	if err := d.components.saveBackup(d.settings.instance, d.log); err != nil {
		d.log.WithError(err).Warn("the records are not copied to the kernel: if the plugin is installed again, run `weft network restore`")
	}
	if err := d.components.close(); err != nil {
		d.log.WithError(err).Error("close")
	}
}

// status returns the answer to `weft status`.
func (d *daemon) status(ctx context.Context, _ []byte) (any, error) { return d.host(ctx) }

// host returns what `weft status` shows.
func (d *daemon) host(ctx context.Context) (overview.Host, error) {
	d.mu.Lock()
	p, err := d.components, d.err
	d.mu.Unlock()
	doc := overview.Empty()
	doc.Version, doc.Commit, doc.Instance = version, commit, d.settings.instance
	switch {
	case err != nil:
		doc.Phase, doc.Error = overview.Failed, err.Error()
	case p != nil:
		doc.Phase = overview.Serving
		doc.SetFailed(d.loops.Failed(), metricsLoop)
		if doc.Status, err = p.driver.Status(ctx); err != nil {
			return doc, err
		}
		addresses := p.ipam.Status(ctx)
		doc.Pools, doc.DHCP, doc.Unreleased = addresses.Pools, addresses.DHCP, addresses.Unreleased
		doc.Cluster = p.cluster.Status()
		doc.Refused, doc.RefusedTotal = p.egress.Refused()
	}
	return doc, nil
}

// recoveredComponents returns the daemon's components, or an error before it has recovered.
func (d *daemon) recoveredComponents() (*components, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.components == nil && d.err != nil {
		return nil, fmt.Errorf("the plugin does not work: %w", d.err)
	}
	if d.components == nil {
		return nil, errors.New("the plugin is still reading its records; try again in a moment")
	}
	return d.components, nil
}

// handler returns a call that decodes its request, and passes it to the components once they have recovered.
func handler[R any](d *daemon, handle func(*components, context.Context, R) (any, error)) admin.Call {
	return func(ctx context.Context, body []byte) (any, error) {
		var req R
		if err := json.Unmarshal(body, &req); err != nil {
			return nil, fmt.Errorf("decode: %w", err)
		}
		p, err := d.recoveredComponents()
		if err != nil {
			return nil, err
		}
		return handle(p, ctx, req)
	}
}
