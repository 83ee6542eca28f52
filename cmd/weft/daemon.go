package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/driver/lease"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/egress"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/logs"
	"github.com/weftnet/weft/internal/loops"
	"github.com/weftnet/weft/internal/metrics"
	"github.com/weftnet/weft/internal/overview"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/restore"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/internal/trial"
	"github.com/weftnet/weft/ipam"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/overlay"
)

// mostWait is the longest pause between two attempts to recover.
const mostWait = 30 * time.Second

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

	mu    sync.Mutex // guards the fields below
	parts *parts     // nil until recovered
	err   error      // the error of the last attempt to recover
}

// parts are the components of a recovered daemon.
type parts struct {
	lock      *kernel.Lock
	weft, run *store.Bolt
	kernel    *kernel.Kernel
	driver    *driver.Driver
	ipam      *ipam.IPAM
	cluster   *overlay.Cluster
	egress    *egress.Gate
	shared    *store.Etcd // nil without STORE
}

func newDaemon(s settings, log *logrus.Logger, lines *logs.Log, exit func()) *daemon {
	d := &daemon{settings: s, log: log, lines: lines, started: time.Now(), exit: exit}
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
	// lastWords is the time for the answer to the failed call before the process ends.
	lastWords = 200 * time.Millisecond
	// oldEnough is the least age at which a process ends itself: the engine restarts it at
	// once, but gives up a plugin that ends during its start.
	oldEnough = time.Minute
)

// crash ends the process after a panic, because a mutex may be locked for ever. All state is on
// disk and in the kernel, where the next process finds it. Until the end, calls are answered with
// the reason.
func (d *daemon) crash(what string) {
	d.crashing.Do(func() {
		wait := max(lastWords, oldEnough-time.Since(d.started))
		time.AfterFunc(wait, d.exit) // first: the calls below may block for ever, too
		err := fmt.Errorf("weft failed in %s and restarts within %v; see the engine's log", what, wait.Round(time.Second))
		d.failed(err)
		d.mux.Ready(err)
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
	for wait := time.Second; ; wait = min(2*wait, mostWait) {
		p, err := recoverParts(ctx, d.settings, d.log)
		if err == nil {
			debug.FreeOSMemory() // reading all records took several times the memory that they need
			d.recovered(p)
			d.log.WithField("duration", time.Since(start)).Info("recovered, serving")
			break
		}
		fresh := d.failed(err) // first: whoever is refused finds the reason in the status
		d.mux.Ready(err)
		if fresh {
			d.log.WithError(err).Error("recovery failed; every call fails with this error until it is solved")
		}
		select {
		case <-ctx.Done():
			d.loops.Wait()
			return
		case <-time.After(wait):
		}
	}
	for name, run := range d.parts.loops() {
		d.loops.Go(ctx, name, run)
	}
	d.restoreAlone(ctx)
	d.trials.Recover(ctx)
	d.loops.Wait()
}

// loops returns the loops that run as long as the process.
func (p *parts) loops() map[string]func(context.Context) error {
	all := map[string]func(context.Context) error{
		"repair":                         p.driver.Run,
		"watching the firewall":          p.kernel.Watch,
		"announcing containers":          p.driver.Announce,
		"deleting what containers leave": p.driver.Sweep,
		"egress by name":                 p.egress.Run,
	}
	maps.Copy(all, p.ipam.Loops())
	maps.Copy(all, p.cluster.Loops(p.driver))
	return all
}

func (d *daemon) recovered(p *parts) {
	d.mu.Lock()
	d.parts, d.err = p, nil
	d.mu.Unlock()
	p.driver.Register(d.mux)
	p.ipam.Register(d.mux)
	d.mux.Notice(plugin.PathIpamCapabilities, swarm.Election(p.ipam.Elected))
	d.mux.Notice(plugin.PathNetworkCapabilities, swarm.Election(p.cluster.Elected))
	d.mux.Ready(nil)
}

// failed records err, and reports whether it differs from the previous error.
func (d *daemon) failed(err error) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	fresh := d.err == nil || d.err.Error() != err.Error()
	d.err = err
	return fresh
}

// recoverParts opens the stores and restores the state from them and the kernel.
func recoverParts(ctx context.Context, s settings, log *logrus.Logger) (p *parts, err error) {
	if err := s.check(); err != nil {
		return nil, err
	}
	pools, err := options.ParsePools(s.pools)
	if err != nil {
		return nil, err
	}
	if s.scope == scopeGlobal {
		pools = options.ForSwarm(pools)
	}
	history, err := s.historyTime()
	if err != nil {
		return nil, err
	}
	boot, err := bootID()
	if err != nil {
		return nil, err
	}
	p = &parts{}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.close())
			p = nil
		}
	}()
	about := fmt.Sprintf("socket %s, state %s", s.socket, s.state)
	if p.lock, err = kernel.Acquire(ctx, log, s.instance, about); errors.Is(err, kernel.ErrRuns) {
		return p, fmt.Errorf("%w; stop that one, or give this one another name with INSTANCE=NAME", err)
	} else if err != nil {
		return p, err
	}
	if err := os.MkdirAll(s.state, 0o700); err != nil {
		return p, fmt.Errorf("create the state directory: %w", err)
	}
	if p.weft, err = store.Open(filepath.Join(s.state, "weft.db"), store.Options{}); err != nil {
		return p, err
	}
	if p.run, err = store.OpenBoot(filepath.Join(s.state, "run.db"), boot); err != nil {
		return p, err
	}
	if err := p.takeCopy(ctx, s.instance, boot, log); err != nil {
		return p, err
	}
	// A record of a later release ends the start here, before anything is changed.
	if err := cmp.Or(driver.Readable(ctx, p.weft, p.run), ipam.Readable(ctx, p.weft)); err != nil {
		return p, err
	}
	// Releases without instances did not check what containers send.
	if _, err := p.weft.Get(ctx, instanceKey); errors.Is(err, store.ErrNotFound) {
		if err := driver.KeepUnchecked(ctx, p.weft); err != nil {
			return p, err
		}
	}
	if err := ownState(ctx, p.weft, s, log); err != nil {
		return p, err
	}
	lost, err := ownBoot(ctx, p.weft, p.run, boot, log)
	if err != nil {
		return p, err
	}
	if err := ownMachine(ctx, p.weft, kernel.Machine(), log); err != nil {
		return p, err
	}
	admits := func(client netip.Addr, proto datapath.Proto, to netip.AddrPort) bool {
		return p.driver.Admits(client, proto, to) // created below, before it has a port published
	}
	if p.kernel, err = kernel.New(kernel.Config{Instance: s.instance, Unguarded: s.guard == "off", Admits: admits, Log: log}); err != nil {
		return p, err
	}
	if s.store.Endpoints != "" {
		s.store.Log = log
		if p.shared, err = store.OpenEtcd(s.store); err != nil {
			return p, fmt.Errorf("setting STORE: %w", err)
		}
	}
	if p.cluster, err = newCluster(ctx, s, p, log); err != nil {
		return p, err
	}
	id, name, err := identity(ctx, p)
	if err != nil {
		return p, err
	}
	p.egress = egress.New(egress.Config{Local: p.kernel.Local, Enter: p.kernel.Enter, Log: log})
	c := driver.Config{
		Egress:   p.egress,
		Networks: p.weft, Endpoints: p.run, RecordsLost: lost, Kernel: p.kernel, Damaged: p.kernel.Damaged(), Host: p.kernel, HostName: name, Cluster: p.cluster, Log: log,
		IPAM: driver.IPAM{
			Station: func(lan string, subnet netip.Prefix, a netip.Addr) (datapath.MAC, bool) {
				mac, ok := p.ipam.Station(lan, subnet, a) // created below, before the first call
				return mac, ok
			},
			Learnt: func(lan string, subnet netip.Prefix, a netip.Addr) (lease.Settings, bool) {
				return learnt(p.ipam.Lease(lan, subnet, a))
			},
			Assigned: func(lan string, subnet netip.Prefix, a netip.Addr, endpoint string, mac datapath.MAC) {
				p.ipam.Assigned(lan, subnet, a, endpoint, mac)
			},
			Chosen: func(subnet netip.Prefix, gateway netip.Addr) (bool, bool, bool) {
				return p.ipam.Chosen(subnet, gateway)
			},
			Source: func(pool netip.Prefix) (netip.Prefix, string) { return p.ipam.Source(pool) },
			Restation: func(ctx context.Context, lan string, subnet netip.Prefix, a netip.Addr, mac datapath.MAC, told map[string]string) error {
				return p.ipam.Restation(ctx, lan, subnet, a, mac, told)
			},
		},
		Backends: map[string]mode.Backend{
			"bridge": mode.Bridge{}, "macvlan": mode.Parent{Kind: "macvlan"}, "ipvlan": mode.Parent{Kind: "ipvlan"},
			record.ModeOverlay: overlay.Backend{},
		},
	}
	if s.scope == scopeGlobal {
		c.Swarm = p.cluster
	}
	if p.driver, err = driver.New(c); err != nil {
		return p, err
	}
	a := ipam.Config{
		Led:   s.scope == scopeGlobal,
		Store: p.weft, HostID: id, HostName: name, Host: p.kernel.InUse, Holders: p.driver.Subnets, Vet: p.driver.Vet, Used: p.driver.Used, Holds: p.driver.Holds, Lost: p.driver.Lost, Elsewhere: p.driver.Elsewhere, DHCP: new(dhcp.Client), Pools: pools, Log: log, History: history,
		Addressed: func(ctx context.Context, link string) ([]netip.Prefix, error) {
			f, _, err := p.kernel.Link(ctx, link)
			return f.Addrs, err
		},
		Probe: func(ctx context.Context, link string, a netip.Addr) (string, bool, error) {
			mac, taken, err := p.kernel.Probe(ctx, link, a)
			return mac.String(), taken, err
		},
	}
	if p.shared != nil {
		a.Shared = p.shared
	} else if s.scope != scopeGlobal {
		a.Peers, a.Boot = p.cluster, p.run
	}
	if p.ipam, err = ipam.New(a); err != nil {
		return p, err
	}
	if err := p.driver.Recover(ctx); err != nil {
		return p, err
	}
	if err := p.ipam.Load(ctx); err != nil {
		return p, err
	}
	p.driver.AssignAll()
	dropCopy(s.instance, log)
	return p, nil
}

// instanceKey is the record of the instance that owns a state.
const instanceKey = "instance"

// ownState returns an error if the state belongs to another instance that still has objects in the
// kernel: nobody would manage them any more.
func ownState(ctx context.Context, db *store.Bolt, s settings, log *logrus.Logger) error {
	r, err := db.Get(ctx, instanceKey)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return err
	}
	before := string(r.Value)
	if err != nil { // the state has no owner yet
		if before, err = unnamed(ctx, db, s); err != nil {
			return err
		}
	}
	if before == s.instance && r.Rev != 0 {
		return nil
	}
	boot, err := bootID()
	if err != nil {
		return err
	}
	last, err := db.Get(ctx, bootKey)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return err
	}
	if ended := err == nil && string(last.Value) != boot; before != "" && before != s.instance && !ended {
		k, err := kernel.New(kernel.Config{Instance: before, Log: log})
		if err != nil {
			return err
		}
		defer k.Close()
		have, err := k.Owned(ctx)
		if err != nil {
			return err
		}
		if n := have.Links(); n > 0 {
			return fmt.Errorf("setting INSTANCE=%s: the state in %s belongs to instance %s, which has %d links on this host; set INSTANCE=%s again, or remove them with `weft uninstall --instance %s`",
				s.instance, s.state, before, n, before, before)
		}
	}
	return db.Set(ctx, instanceKey, []byte(s.instance))
}

// unnamed returns the owner of a state without an instance record. A new state has none. A state of
// a release before instances belongs to the default one, as long as it can have objects in the kernel.
func unnamed(ctx context.Context, db *store.Bolt, s settings) (string, error) {
	list, err := db.List(ctx, "")
	if err != nil || len(list) == 0 || s.ended {
		return "", err
	}
	return datapath.DefaultInstance, nil
}

// close closes files and sockets; it changes nothing in the kernel.
func (p *parts) close() error {
	var errs []error
	if p.kernel != nil {
		p.kernel.Close()
	}
	if p.shared != nil {
		errs = append(errs, p.shared.Close())
	}
	for _, s := range []*store.Bolt{p.run, p.weft} {
		if s != nil {
			errs = append(errs, s.Close())
		}
	}
	if p.lock != nil {
		p.lock.Close()
	}
	return errors.Join(errs...)
}

// close is called after the last call and the last repair.
func (d *daemon) close() {
	if d.parts == nil {
		return
	}
	if err := d.parts.leaveCopy(d.settings.instance, d.log); err != nil {
		d.log.WithError(err).Warn("the records are not copied to the kernel: if the plugin is installed again, run `weft network restore`")
	}
	if err := d.parts.close(); err != nil {
		d.log.WithError(err).Error("close")
	}
}

// status returns the answer to `weft status`.
func (d *daemon) status(ctx context.Context, _ []byte) (any, error) { return d.host(ctx) }

// host returns what `weft status` shows.
func (d *daemon) host(ctx context.Context) (overview.Host, error) {
	d.mu.Lock()
	p, err := d.parts, d.err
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
		doc.Pools, doc.DHCP = addresses.Pools, addresses.DHCP
		doc.Cluster = p.cluster.Status()
		doc.Refused, doc.RefusedTotal = p.egress.Refused()
	}
	return doc, nil
}
