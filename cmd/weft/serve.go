package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/logs"
	"github.com/weftnet/weft/internal/plugin"
)

const (
	// For the default instance; the others add "-" and their name.
	defaultState  = "/var/lib/weft"
	defaultSocket = "/run/docker/plugins/weft.sock"
	adminSocket   = "admin.sock" // in the state directory
)

// serve implements `weft serve`.
func (p program) serve() *cobra.Command {
	var s settings
	c := &cobra.Command{Use: "serve", Short: "Run the plugin", Args: argCount(0, 0), RunE: func(c *cobra.Command, _ []string) error {
		return p.run(c.Context(), s)
	}}
	p.settingsFlags(c.Flags(), &s)
	return c
}

// settingsFlags fills s from the environment, and adds the flags that override it.
func (p program) settingsFlags(fs *pflag.FlagSet, s *settings) {
	s.root = p.root
	fs.StringVar(&s.logLevel, "log-level", p.env("LOG_LEVEL"), "panic, fatal, error, warn, info, debug or trace (LOG_LEVEL; default info)")
	fs.StringVar(&s.logFormat, "log-format", p.env("LOG_FORMAT"), "plain for a log that adds the time itself, text, or json (LOG_FORMAT; default plain)")
	fs.StringVar(&s.pools, "pools", p.env("POOLS"), "ranges for automatic subnets: cidr:size,... (POOLS; default: private ranges that the host does not use)")
	fs.StringVar(&s.scope, "scope", p.env("SCOPE"), "local, or global for networks of a whole swarm (SCOPE; default local)")
	fs.StringVar(&s.instance, "instance", p.env("INSTANCE"), "name that distinguishes two wefts on one host (INSTANCE; default local or global, by SCOPE)")
	fs.StringVar(&s.peers, "peers", p.env("PEERS"), "other hosts of the cluster: host[:port],... (PEERS)")
	s.join = p.env("JOIN") // no flag: it contains the cluster's key
	fs.StringVar(&s.underlay, "underlay", p.env("UNDERLAY"), "interface or address that carries traffic between hosts, or several, the preferred one first (UNDERLAY; default: the one that leads to PEERS, else that of the default route)")
	fs.StringVar(&s.encrypt, "encrypt", p.env("ENCRYPT"), "true or ipsec: overlay networks without -o encrypted= are encrypted between hosts (ENCRYPT; default false)")
	fs.StringVar(&s.grace, "grace", p.env("GRACE"), "how long forwarding entries to an unreachable host are kept (GRACE; default 10m)")
	fs.StringVar(&s.history, "history", p.env("HISTORY"), "how long the history of an address is kept; 0: not at all (HISTORY; default 720h)")
	fs.StringVar(&s.gossipPort, "gossip-port", p.env("GOSSIP_PORT"), "port, TCP and UDP, for gossip between hosts (GOSSIP_PORT; default 7947, with SCOPE=global 7948)")
	fs.StringVar(&s.guard, "forward-guard", p.env("FORWARD_GUARD"), "off: if weft turns IP forwarding on, the host forwards all traffic, not only that of containers (FORWARD_GUARD; default on)")
	fs.StringVar(&s.store.Endpoints, "store", p.env("STORE"), "etcd://host:2379,... keeps shared records in etcd, etcds:// with TLS (STORE; default: files of this host, and PEERS)")
	fs.StringVar(&s.store.CA, "store-ca", p.env("STORE_CA"), "file with the CA certificates for etcd (STORE_CA)")
	fs.StringVar(&s.store.Cert, "store-cert", p.env("STORE_CERT"), "file with this host's certificate for etcd (STORE_CERT)")
	fs.StringVar(&s.store.Key, "store-key", p.env("STORE_KEY"), "file with its key (STORE_KEY)")
	fs.StringVar(&s.store.User, "store-user", p.env("STORE_USER"), "user of etcd (STORE_USER)")
	fs.StringVar(&s.metrics, "metrics", p.env("METRICS"), "[address]:port for Prometheus; without an address, only this host is answered (METRICS; default: off)")
	s.store.Password = p.env("STORE_PASSWORD")
	s.secret = p.env("SECRET") // no flag: everybody on the host can read a command line
	fs.StringVar(&s.state, "state", "", "directory of the databases and of the socket for weft status (default "+defaultState+", or "+defaultState+"-INSTANCE)")
	fs.StringVar(&s.socket, "socket", "", "socket on which the engine finds the plugin (default "+defaultSocket+", or .../weft-INSTANCE.sock)")
}

// run runs the plugin. It returns when ctx ends, or if it cannot listen.
func (p program) run(ctx context.Context, s settings) error {
	chosen := s.state != ""
	if err := s.adoptLegacyState(ctx); err != nil && !chosen { // continuing with a new state would orphan the legacy one
		return fmt.Errorf("%w; fix that, or choose a directory with --state", err)
	}
	s.complete()
	log, lines := logs.New(s.logFormat, p.out, p.err)
	if l, err := logrus.ParseLevel(s.logLevel); err == nil { // see settings.checkLogLevel
		log.SetLevel(l)
	}
	if err := s.checkLogLevel(); err != nil {
		log.Errorf("setting LOG_LEVEL=%.60q: %v; using info", s.logLevel, err)
	}
	if err := s.checkLogFormat(); err != nil {
		log.Errorf("setting LOG_FORMAT=%.60q: %v; using plain", s.logFormat, err)
	}
	if err := s.checkMetrics(); err != nil {
		log.Errorf("setting METRICS=%.60q: %v; there are no metrics", s.metrics, err)
	}
	if err := s.checkOrphanStoreSettings(); err != nil {
		log.Warnf("setting STORE: %v", err)
	}
	if p.drop != nil {
		if err := p.drop(); err != nil {
			log.WithError(err).Warn("dropping privileges failed; continuing with more than needed")
		}
	}
	// This socket comes first, because the engine reports the plugin as enabled as soon as the other one exists.
	commands, commandsErr := listenForCommands(s.state)
	l, err := plugin.Listen(s.socket)
	if err != nil {
		if commandsErr == nil {
			_ = commands.Close()
		}
		return err
	}
	log.WithFields(logrus.Fields{"version": version, "instance": s.instance, "socket": s.socket, "state": s.state}).Info("listening")

	d := newDaemon(s, log, lines, p.exit)
	defer d.close() //nolint:contextcheck // ctx has ended by then
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return d.mux.Serve(ctx, l) })
	g.Go(func() error {
		err := commandsErr
		if err == nil {
			err = admin.Serve(ctx, commands, d.adminCalls(), log)
		}
		if err != nil { // networks work without it
			log.WithError(fmt.Errorf("serve status: %w", err)).Error("weft status will not work")
		}
		return nil
	})
	g.Go(func() error { d.run(ctx); return nil })
	err = g.Wait()
	log.Info("stopped")
	return err
}

// listenForCommands opens the socket in the state directory, which only root may enter.
func listenForCommands(state string) (net.Listener, error) {
	if err := os.MkdirAll(state, 0o700); err != nil {
		return nil, err
	}
	return plugin.Listen(filepath.Join(state, adminSocket))
}

// adminCalls returns the answers to the other commands.
func (d *daemon) adminCalls() map[string]admin.Call {
	calls := map[string]admin.Call{
		admin.PathStatus:    d.status,
		admin.PathSecret:    handler(d, (*components).secret),
		admin.PathNewID:     d.newID,
		admin.PathToken:     d.token,
		admin.PathForget:    handler(d, d.forgetHost),
		admin.PathAddress:   handler(d, (*components).address),
		admin.PathHistory:   handler(d, (*components).history),
		admin.PathNetwork:   handler(d, (*components).network),
		admin.PathRestore:   d.restorer.Answer,
		admin.PathExpose:    handler(d, (*components).expose),
		admin.PathPublish:   handler(d, (*components).addPorts),
		admin.PathUnpublish: handler(d, (*components).removePorts),
		admin.PathPolicy:    handler(d, (*components).policies),
		admin.PathAntispoof: handler(d, (*components).antispoof),
		admin.PathDrain:     handler(d, (*components).drain),
		admin.PathTrial:     d.trials.Answer,
	}
	for path, call := range calls {
		calls[path] = d.afterStart(call)
	}
	// These need no records, and tell why a start takes long.
	calls[admin.PathLogs] = d.logLines
	calls[admin.PathSettings] = d.explicitSettings
	return calls
}
