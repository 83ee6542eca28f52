package daemon

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/cmd/weft/internal/daemon/metrics"
	"github.com/weftnet/weft/cmd/weft/internal/daemon/registration"
	"github.com/weftnet/weft/cmd/weft/internal/daemon/restore"
	"github.com/weftnet/weft/cmd/weft/internal/daemon/selftest"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/logs"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/resolver"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/ipam"
)

const (
	// maxRecoveryBackoff is the longest pause between two attempts to recover.
	maxRecoveryBackoff = 30 * time.Second
)

// daemon is the running plugin. It serves Docker on the plugin socket and weft's commands on the admin socket.
type daemon struct {
	process   Process
	settings  Settings
	log       *logrus.Logger
	lines     *logs.Log // lines keeps the recent log lines for `weft logs`.
	mux       *plugin.Mux
	metrics   *metrics.Metrics // metrics is nil unless METRICS is set.
	loops     *supervise.Group
	trials    *selftest.Trials
	restorer  *restore.Restorer
	started   time.Time
	crashing  sync.Once
	yieldLock func() // yieldLock stops the daemon, so that another plugin can acquire the instance lock.

	errorNames   errorNames
	registration *registration.Keeper

	attempted    chan struct{} // attempted is closed when the first attempt to recover has ended.
	firstAttempt sync.Once

	mu         sync.Mutex  // mu guards the fields below.
	components *components // components is nil until recovery has succeeded.
	err        error       // err is the error of the last attempt to recover.
}

func newDaemon(p Process, s Settings, log *logrus.Logger, lines *logs.Log) *daemon {
	d := &daemon{process: p, settings: s, log: log, lines: lines, started: time.Now(), attempted: make(chan struct{})}
	d.metrics = d.newMetrics()
	d.errorNames.query = queryEngine
	d.registration = new(registration.Keeper)
	d.mux = plugin.New(plugin.Config{Log: log, Panicked: d.crash, Observe: d.observeCall, Reword: d.rewordError})
	d.loops = &supervise.Group{Log: log, Panicked: d.crash}
	d.trials = &selftest.Trials{Call: d.mux.Call, Host: d.host, Reports: d.reports, Log: log}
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
	// Upstream: Docker 29.6.0: daemon/pkg/plugin/manager_linux.go, pluginPostStart.
	minUptime = time.Minute
)

// crash ends the process after a panic, because a mutex may stay locked forever. All state is on disk and in the
// kernel, where the next process finds it. Until the exit, calls fail with the reason.
func (d *daemon) crash(what string) {
	d.crashing.Do(func() {
		wait := max(crashReplyDelay, minUptime-time.Since(d.started))
		time.AfterFunc(wait, d.process.Exit) // The exit is scheduled first, because the calls below may block forever too.
		err := fmt.Errorf("weft failed in %s and restarts within %v; see the engine's log", what, wait.Round(time.Second))
		d.failed(err)
		d.ready(err)
	})
}

// run recovers, lets the waiting calls continue, and runs the loops until ctx ends. While recovery fails, calls return
// the reason, and run keeps trying: the problem may be solved (a full disk) or pass (the previous process still has the
// files open).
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
		p, err := recoverComponents(ctx, d.settings, d.yieldLock, d.log)
		if err == nil {
			debug.FreeOSMemory() // Reading all records needed several times more memory than keeping them does.
			d.recovered(p)
			d.log.WithField("duration", time.Since(start)).Info("recovered, serving")
			break
		}
		err = kernel.ExplainRootless(err)
		fresh := d.failed(err) // The error is recorded first, so that the status shows it before any call fails.
		d.ready(err)
		if fresh {
			d.log.WithError(err).Error("recovery failed; every call fails with this error until it is solved")
		}
		if !supervise.Sleep(ctx, wait) {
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

// failed records err, and reports whether it differs from the previous error.
func (d *daemon) failed(err error) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	fresh := d.err == nil || d.err.Error() != err.Error()
	d.err = err
	return fresh
}

// close backs up the records and closes the components. It is called after the last plugin call and the last repair
// have ended.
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

// status handles `weft status`.
func (d *daemon) status(ctx context.Context, _ []byte) (any, error) {
	d.awaitStart(ctx)
	return d.host(ctx)
}

// host returns what `weft status` shows.
func (d *daemon) host(ctx context.Context) (hoststatus.Host, error) {
	d.mu.Lock()
	p, err := d.components, d.err
	d.mu.Unlock()
	doc := hoststatus.Empty()
	doc.Version, doc.Commit, doc.Instance = d.process.Version, d.process.Commit, d.settings.instance
	doc.Installation = d.settings.installation()
	doc.RegistrationDeclined = d.registration.Declined()
	switch {
	case err != nil:
		doc.Phase, doc.Error = hoststatus.Failed, err.Error()
	case p != nil:
		doc.Phase = hoststatus.Serving
		doc.HostID = p.hostID
		doc.WriteError = p.writeError(ctx)
		doc.EndpointsLost = p.endpointsLost
		doc.WrongSettings = d.settings.warnings()
		doc.ReplacedForwardRules = p.kernel.ReplacedForwardRules()
		doc.DNSServers = resolver.HostServers()
		doc.SetFailed(d.loops.Failed(), metricsLoop)
		if doc.Status, err = p.driver.Status(ctx); err != nil {
			return doc, err
		}
		if doc.FormerDUIDs, err = readFormerDUIDs(ctx, p.weft); err != nil {
			return doc, err
		}
		addresses := p.ipam.Status(ctx)
		doc.Pools, doc.DHCP, doc.Unreleased = addresses.Pools, addresses.DHCP, addresses.Unreleased
		doc.SavedBindings = addresses.SavedBindings
		doc.IdleLeases = addresses.IdleLeases
		doc.StaticRanges = addresses.StaticRanges
		doc.DisplacedNames = addresses.DisplacedNames
		doc.Pins = addresses.Pins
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
		return nil, errReadingRecords
	}
	return d.components, nil
}
