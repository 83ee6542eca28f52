package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/manage/project"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/terminal"
)

// explain implements `weft explain`.
func (p program) explain() *cobra.Command {
	c := &cobra.Command{
		Use: "explain FROM TO[:PORT[/udp]]", Short: "Say why a container can or cannot reach another one, the host or an address", Args: argCount(2, 2),
		Long: `Say why a container can or cannot reach another one, this host or an address, in both directions.

FROM and TO are names or addresses of containers, or "host". TO may also be any other address, or a site. weft
sends a real probe from FROM's network: a TCP connection to PORT, which it closes without sending anything; an empty
datagram, with PORT/udp; or a ping. It traces the probe through nftables. If FROM is a container, the name TO
must also resolve there.

If TO is on another host, weft knows whether the policy refuses the connection, and whether the tunnel is blocked.
For other causes, --remote names the command that runs weft there. Both hosts then look at the same packets, and
there is one answer. Without it, ask there too: if FROM is elsewhere, weft waits for its packets.

The exit code is 0 if the probe is answered and the name resolves, 1 if not, and 2 if the arguments are wrong.`,
		Example: "  weft explain web db:5432\n  weft explain web 192.168.1.1\n  weft explain agent example.com:443\n" +
			"  weft explain host web:80 --detail\n  weft explain web 10.44.2.3:80 --remote \"ssh root@host2 weft\"",
	}
	detail := c.Flags().Bool("detail", false, "show every step")
	minimal := c.Flags().Bool("minimal", false, "print only a code, which is stable, and the culprit")
	asJSON := c.Flags().Bool("json", false, "print JSON")
	v6 := c.Flags().BoolP("ipv6", "6", false, "use IPv6 between containers that have both")
	remote := c.Flags().String("remote", "", "`command` that runs weft on the host that has TO, such as \"ssh root@host2 weft\"")
	live := c.Flags().Bool("live", false, "send no probe, and wait until a packet between both is dropped, of any protocol")
	find := p.socketsFlags(c, c.Flags())
	c.RunE = func(c *cobra.Command, words []string) error {
		q, err := explain.Parse(words[0], words[1])
		if err != nil {
			return usageErrorf("%v", err)
		}
		if *detail && *minimal || *asJSON && (*detail || *minimal) {
			return usageErrorf("explain: --detail, --minimal and --json exclude each other; choose one")
		}
		if *live && *remote != "" {
			return usageErrorf("explain: --live and --remote exclude each other; use --live on each host")
		}
		q.IPv6 = *v6
		a, err := p.runExplain(c.Context(), find, q, *live, strings.Fields(*remote))
		if err != nil {
			return err
		}
		switch {
		case *asJSON:
			err = p.printDocument(a, false)
		case *minimal:
			_, err = fmt.Fprintln(terminal.Writer{Writer: p.dataOut()}, a.Minimal())
		default:
			err = a.Print(terminal.Writer{Writer: p.adviceOut()}, *detail)
		}
		if err == nil && !a.Reachable {
			err = errReported
		}
		return err
	}
	return c
}

// runExplain answers a question, with a remedy that suits the installation.
func (p program) runExplain(ctx context.Context, find func() ([]string, error), q explain.Question,
	live bool, remote []string) (a explain.Answer, err error) {
	src, err := p.explainSources(ctx, find)
	if err != nil {
		return explain.Answer{}, err
	}
	a, err = askExplain(ctx, src, q, live, remote)
	if ctx.Err() != nil && !live { // A cancelled probe looks like a lost one.
		return a, steps.Interrupted(ctx)
	}
	installation := installationWith(src.Hosts, a.AdvisedEndpoint, a.ToAddress, a.FromAddress)
	a.Do = installation.Adapt(a.Do)
	a.Differs = installation.Adapt(a.Differs)
	if len(remote) == 0 { // Otherwise the advice may be for a project of the same name on the other host.
		queried := func() *engine.Engine { return src.Engine }
		a.Do = project.CompleteCommands(a.Do, queried)
		a.Differs = project.CompleteCommands(a.Differs, queried)
	}
	return a, err
}

// askExplain runs the kind of `weft explain` that the flags select: live, with a remote host, or local.
func askExplain(ctx context.Context, src explain.Sources, q explain.Question, live bool, remote []string) (a explain.Answer, err error) {
	switch {
	case live:
		var dropped bool
		if a, dropped, err = explain.Live(ctx, src, q); err == nil && !dropped {
			err = errors.New("no packet was dropped while weft waited")
		}
		return a, err
	case len(remote) > 0:
		resume := progress.Pause(ctx, "probing from here, and with "+strings.Join(remote, " ")) // ssh may ask for a password.
		defer resume()
		return explain.AskBoth(ctx, src, q, explain.By(remote))
	}
	return explain.Ask(ctx, src, q)
}

// explainSources queries the engine and the plugins. A missing plugin is not an error: the kernel still shows most
// of the path.
func (p program) explainSources(ctx context.Context, find func() ([]string, error)) (src explain.Sources, err error) {
	if src.Engine, err = p.queryEngine(ctx); err != nil {
		return src, err
	}
	src.Timeouts = p.explainTimeouts
	src.Say = func(line string) { _, _ = fmt.Fprintln(terminal.Writer{Writer: p.err}, line) }
	sockets, err := find()
	if errors.As(err, new(usageError)) {
		return src, err
	}
	src.Announce = func(ctx context.Context, probe connections.Probe) func() { return announceProbe(ctx, sockets, probe) }
	src.ProbeTunnel = tunnelProber(sockets...)
	for _, s := range sockets {
		doc, aerr := p.fetchRecoveredStatus(ctx, s)
		err = errors.Join(err, aerr)
		if aerr == nil {
			src.Hosts = append(src.Hosts, doc)
			policies, _ := fetchPolicies(ctx, s) // Without them, only the names of other hosts' containers and a command are missing.
			src.Policies = append(src.Policies, policies...)
		}
	}
	if err != nil && len(src.Hosts) == 0 {
		src.Plugin = err.Error()
	}
	return src, nil
}

// tunnelProber probes a tunnel with the first plugin that has it. A plugin that is too old for that yields no result.
func tunnelProber(sockets ...string) explain.TunnelProber {
	return func(ctx context.Context, vni uint32, host string) cluster.TunnelProbe {
		for _, socket := range sockets {
			var result cluster.TunnelProbe
			err := admin.Post(ctx, socket, admin.PathProbeTunnel, daemon.TunnelRequest{VNI: vni, Host: host}, &result)
			if err == nil && result.Sent {
				return result
			}
		}
		return cluster.TunnelProbe{}
	}
}

// announceProbe tells the plugins that a probe begins, and returns the function that tells them of its end. A plugin that
// does not answer records nothing either.
func announceProbe(ctx context.Context, sockets []string, probe connections.Probe) (end func()) {
	send := func(ctx context.Context, ended bool) {
		ctx, cancel := context.WithTimeout(ctx, engineNameTimeout)
		defer cancel()
		for _, socket := range sockets {
			_ = admin.Post(ctx, socket, admin.PathProbe, daemon.ProbeRequest{Probe: probe, Ended: ended}, new(struct{}))
		}
	}
	send(ctx, false)
	return func() { send(context.WithoutCancel(ctx), true) }
}
