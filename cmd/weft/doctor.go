package main

import (
	"context"
	"errors"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/doctor"
	"github.com/weftnet/weft/cmd/weft/internal/manage/hostdns"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
)

// doctor implements `weft doctor`.
func (p program) doctor() *cobra.Command {
	c := &cobra.Command{
		Use: "doctor", Short: "Check this host, and say what is wrong and what to do", Args: argCount(0, 0),
		Long: `Check this host, its firewalls, Docker and the plugin, and show each problem with its effect and its
fix. It changes nothing. The exit code is 1 if something does not work.`,
	}
	asJSON := c.Flags().Bool("json", false, "print JSON")
	clean := c.Flags().Bool("clean", false, "after an uninstall: look only for what weft has left on this host")
	find := p.socketsFlags(c, c.Flags())
	c.RunE = func(c *cobra.Command, _ []string) error {
		if !p.superuser {
			return errors.New("doctor: only root sees the plugin and the firewall; run this as root")
		}
		f, err := p.collectFacts(c.Context(), find)
		if err != nil {
			return err
		}
		d := documentOf(c.Context(), f)
		if *clean {
			d = f.Left(p.leftoverFiles())
		}
		if *asJSON {
			err = p.printDocument(d, false)
		} else {
			err = d.Print(p.adviceOut())
		}
		if err == nil && d.Bad() {
			err = errReported
		}
		return err
	}
	return c
}

// documentOf runs doctor's checks.
func documentOf(ctx context.Context, f doctor.Facts) doctor.Document {
	defer progress.Begin(ctx, "checking the firewall's rules and the networks").End()
	return f.Document()
}

// leftoverFiles returns weft's state directories, sockets and resolver settings that exist outside a managed plugin.
func (p program) leftoverFiles() (list []string) {
	for _, pattern := range []string{daemon.DefaultState + "*", strings.TrimSuffix(daemon.DefaultSocket, ".sock") + "*.sock"} {
		found, _ := filepath.Glob(p.hostPath(pattern)) // Glob fails only for a malformed pattern.
		list = append(list, found...)
	}
	return append(list, hostdns.Files(p.root)...)
}

// collectFacts collects what the plugins, the engine and the host report. A failure to reach one of them is
// recorded as a fact. Only a bad flag and an interrupt are errors.
func (p program) collectFacts(ctx context.Context, find func() ([]string, error)) (doctor.Facts, error) {
	f := doctor.Facts{Version: version, Commit: commit, Now: time.Now(), Roots: p.dataRoots(ctx)}
	sockets, err := find()
	if errors.As(err, new(usageError)) {
		return f, err
	}
	if err != nil {
		f.Plugins = []doctor.Plugin{{Error: err.Error(), Slow: errors.Is(err, admin.ErrSlow)}}
	}
	for _, s := range sockets {
		x := doctor.Plugin{Socket: s}
		if x.Host, err = p.fetchStatus(ctx, s); err != nil {
			x.Error = err.Error()
			x.Slow = errors.Is(err, admin.ErrSlow)
		} else if err := admin.Post(ctx, s, admin.PathSettings, struct{}{}, &x.Settings); err != nil {
			f.Unread = append(f.Unread, err.Error())
		}
		if err := readPolicies(ctx, &x); err != nil {
			f.Unread = append(f.Unread, err.Error())
		}
		if x.ForSwarm() {
			var log daemon.LogResponse
			f.NoteUnread(admin.Post(ctx, s, admin.PathLogs, daemon.LogQuery{Most: math.MaxInt}, &log))
			x.Log = log.Lines
		}
		f.Plugins = append(f.Plugins, x)
	}
	var probing sync.WaitGroup
	probes := doctor.StartProbes(ctx, f.Plugins, probing.Go)
	p.readEngineFacts(ctx, &f)
	log := logrus.New()
	log.SetOutput(io.Discard) // Errors are reported as findings instead of being logged.
	f.Read(ctx, log, p.root)
	probing.Wait()
	f.AddProbes(ctx, probes)
	for i := range f.Plugins {
		f.NoteUnread(findNewRouters(ctx, &f.Plugins[i]))
	}
	if ctx.Err() != nil { // Each cancelled query would become a finding.
		return f, steps.Interrupted(ctx)
	}
	return f, nil
}

// readEngineFacts adds what the engine reports, and what is found inside its containers.
func (p program) readEngineFacts(ctx context.Context, f *doctor.Facts) {
	defer progress.Begin(ctx, "reading Docker's networks and containers").End()
	client, err := p.dockerClient()
	if err == nil {
		f.Client = client.Client
		f.Engine, err = client.Query(ctx)
	}
	if err != nil {
		f.Silent = err.Error()
		f.EngineSlow = errors.Is(err, engine.ErrSlow)
		return
	}
	f.Backend, err = f.Engine.Firewall(ctx)
	f.NoteUnread(err)
	f.Drivers, err = f.Engine.Drivers(ctx)
	f.NoteUnread(err)
	f.ReadEngineSettings(ctx)
	f.ProbeDrivers(ctx)
	f.NoteUnread(f.ReadServices(ctx))
	f.NoteUnread(f.ReadSwarmTasks(ctx))
	f.NoteUnread(f.ReadPortMaps(ctx))
	f.NoteUnread(f.ReadEndpointOptions(ctx))
	f.NoteUnread(f.ReadLastStarts(ctx))
	f.NoteUnread(f.ReadContainerFaults(ctx))
	f.NoteUnread(f.ReadUnpinned(ctx))
	f.NoteUnread(f.ReadProjects(ctx))
	f.NoteUnread(f.ReadPortReaders(ctx))
	f.NoteUnread(f.ProbeGateways(ctx))
}

// readPolicies requests the policies and containers of a plugin's networks, if one has a policy or dns=true.
func readPolicies(ctx context.Context, x *doctor.Plugin) error {
	x.Policies, x.Members = map[string]string{}, map[string][]matrix.Member{}
	needed := func(n status.Network) bool { return n.Options["policy"] != "" || n.PolicyByCommand || n.SharesNames() }
	if !slices.ContainsFunc(x.Networks, needed) {
		return nil
	}
	list, err := fetchPolicies(ctx, x.Socket)
	for _, m := range list {
		x.Policies[m.ID], x.Members[m.ID] = m.Policy, m.Members
	}
	return err
}
