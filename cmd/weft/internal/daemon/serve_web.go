package daemon

import (
	"context"
	"os"

	"github.com/weftnet/weft/cmd/weft/internal/daemon/metrics"
	"github.com/weftnet/weft/cmd/weft/internal/daemon/page"
	"github.com/weftnet/weft/cmd/weft/internal/daemon/web"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/engine"
)

// metricsLoop is the name of the loop that serves the metrics and the status page.
const metricsLoop = "METRICS"

// serveWeb starts the server for the metrics and the status page if METRICS is set. Networks work without them, so an
// error is only logged.
func (d *daemon) serveWeb(ctx context.Context) {
	if d.metrics == nil {
		return
	}
	addr, err := web.Address(d.settings.metrics)
	if err != nil {
		return // Settings.warnings has already reported the invalid address.
	}
	name, err := os.Hostname()
	s := web.New(addr, name)
	s.Handle("/metrics", d.metrics)
	c := page.Config{
		Watch: d.metrics.Watch, Reports: d.reports, Connections: d.recordedConnections,
		Name: name, OpenTopology: addr.Addr().IsLoopback(),
	}
	if hasEngineSocket() {
		c.Docker = engine.NewInventoryCache(engineSocket).Get
	}
	if err != nil {
		c.Name = "this host"
	}
	c.Token, err = page.Token(d.settings.state)
	if err != nil {
		d.log.WithError(err).Error("the page refuses all that needs its token")
	}
	s.Handle("/", page.New(c))
	d.loops.Go(ctx, metricsLoop, s.Run)
}

// newMetrics returns nil if the metrics are off.
func (d *daemon) newMetrics() *metrics.Metrics {
	if d.settings.metrics == "" {
		return nil
	}
	c := metrics.Config{
		Watch:              hoststatus.NewWatch(d.host, d.traffic),
		Restarts:           func() map[string]int { return d.loops.Restarts() },
		RefusedConnections: d.refusedConnections,
	}
	if hasEngineSocket() {
		c.Docker = engine.NewNetworkNameCache(engineSocket).Get
	}
	return metrics.New(c)
}

// recordedConnections returns the connections that the networks have recorded.
func (d *daemon) recordedConnections(ctx context.Context) ([]connections.Network, error) {
	p, err := d.recoveredComponents()
	if err != nil {
		return nil, err
	}
	return p.driver.Recorder().Connections(ctx)
}

// refusedConnections returns how many attempts each network's policy has refused. Before recovery, there are none.
func (d *daemon) refusedConnections() map[string]uint64 {
	p, err := d.recoveredComponents()
	if err != nil {
		return nil
	}
	return p.driver.Recorder().Refused()
}

// reports returns what the hosts of the cluster advertise.
func (d *daemon) reports() []cluster.Report {
	p, err := d.recoveredComponents()
	if err != nil {
		return nil
	}
	return p.cluster.Reports()
}

// traffic calls each with the counters of every link of the host. Before recovery, it does nothing.
func (d *daemon) traffic(each func(link string, t datapath.Traffic)) error {
	p, err := d.recoveredComponents()
	if err != nil {
		return nil //nolint:nilerr // There are no counters before recovery.
	}
	return p.kernel.Traffic(each)
}
