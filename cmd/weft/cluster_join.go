package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/manage/create"
	"github.com/weftnet/weft/cmd/weft/internal/manage/join"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/terminal"
	"github.com/weftnet/weft/overlay"
)

const (
	// joinTimeout is how long `weft cluster join` waits for another host.
	joinTimeout = 20 * time.Second
	// maxTokenInput limits the text that is read for a token.
	maxTokenInput = 16 << 10
)

// clusterJoin implements `weft cluster join`.
func (p program) clusterJoin(find func() (string, error)) *cobra.Command {
	c := &cobra.Command{
		Use: "join [TOKEN|-] [KEY=VALUE...]", Short: "Join the host that printed a token", Args: cobra.ArbitraryArgs,
		Long: `Join a cluster with the line that one of its hosts prints for weft cluster token, with or without
JOIN=. Without a token, or with -, read it from standard input, which keeps it out of the shell's
history. Further arguments are settings, as for weft set.

The command sets JOIN and waits until another host answers. If none does, it says why, and the
earlier settings return. Both hosts need port 7947 open for TCP and UDP; overlay networks also need
4793/udp, or 7957/udp if they are encrypted.

The command also undoes weft cluster forget: hosts that have forgotten this host admit it, and this
host admits those that it has forgotten. With --again, it does only that, and needs no token.`,
		Example: "  ssh root@host1 weft cluster token | sudo weft cluster join",
	}
	c.SetFlagErrorFunc(flagErrorWithoutValue)
	pluginName := p.localPluginFlag(c)
	runner := p.dryRunFlag(c)
	again := c.Flags().Bool("again", false, "return to the cluster of the present settings, after weft cluster forget")
	c.RunE = func(c *cobra.Command, args []string) error {
		if *again {
			if len(args) > 0 || c.Flags().Changed("plugin") || c.Flags().Changed("dry-run") {
				return usageErrorf("cluster join --again: takes no token, no settings, and neither --plugin nor --dry-run; choose a plugin with --instance")
			}
			return p.joinAgain(c.Context(), find)
		}
		for _, flag := range []string{"socket", "state", "instance"} {
			if c.Flags().Changed(flag) {
				return usageErrorf("cluster join --%s: Docker has the settings; choose the plugin with --plugin NAME", flag)
			}
		}
		if len(args) == 0 {
			args = []string{"-"}
		}
		token, err := p.joinToken(c.Context(), args[0])
		if err != nil {
			return err
		}
		given, err := settings.Parse(append([]string{"JOIN=" + token.String()}, args[1:]...))
		if err != nil {
			return err
		}
		name, err := pluginName()
		if err != nil {
			return err
		}
		host, plugin, err := p.pluginToSet(c.Context(), name, runner())
		if err != nil {
			return err
		}
		if err := p.checkUnderlayExists(c.Context(), given["UNDERLAY"]); err != nil {
			return err
		}
		current, _, err := settings.Read(plugin)
		if err != nil {
			return err
		}
		if current["JOIN"] == given["JOIN"] && !host.Runner.DryRun {
			if err := p.finishLeave(c.Context(), settings.AdminSocket(plugin)); err != nil {
				return err
			}
		}
		var joined join.Result
		await := func(ctx context.Context, socket string) (err error) {
			p.printFirewallHint(ctx, token)
			_, _ = fmt.Fprintf(p.out, "Waiting for %s\n", terminal.Printable(token.Peers[0]))
			defer progress.Begin(ctx, "waiting up to %v for another host", joinTimeout).End()
			// A token that is rolled back must not have cleared the list of forgotten hosts.
			isUsable := current["JOIN"] == given["JOIN"] || join.CheckHosts(ctx, token) == nil
			joined, err = join.Await(ctx, socket, token, isUsable, joinTimeout)
			if err == nil && !isUsable {
				err = join.CheckHosts(ctx, token)
			}
			if err == nil {
				p.warnOfSeparateNetworks(ctx, socket)
			}
			return err
		}
		restarted, err := host.Apply(c.Context(), plugin, settings.Change{Values: given, Verify: await})
		if err == nil && host.Runner.DryRun && !restarted {
			p.printNote("The plugin already has this token.")
		}
		if err != nil || host.Runner.DryRun {
			return err
		}
		result := "Joined"
		if !restarted {
			result = "Already joined"
		}
		result += " " + terminal.Printable(strings.Join(joined.Hosts, ", "))
		if joined.OnlyTCP {
			result += fmt.Sprintf(", but only over TCP. Overlay networks need UDP: on both hosts open %s", join.PortsOf(token.Peers[0]))
		}
		_, err = fmt.Fprintf(p.out, "%s. Next: weft network create NAME --overlay\n", result)
		return err
	}
	return c
}

// joinAgain implements `weft cluster join --again`. It changes no setting, so it also works for the service.
func (p program) joinAgain(ctx context.Context, find func() (string, error)) error {
	socket, err := find()
	if err != nil {
		return err
	}
	if err := admin.Post(ctx, socket, admin.PathRejoin, struct{}{}, &struct{}{}); err != nil {
		return p.adviseFor(socket, err)
	}
	waiting := progress.Begin(ctx, "waiting up to %v for another host", joinTimeout)
	joined, err := join.Await(ctx, socket, overlay.JoinConfig{}, true, joinTimeout)
	waiting.End()
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(p.out, "Joined %s.\n", terminal.Printable(strings.Join(joined.Hosts, ", ")))
	return err
}

// warnOfSeparateNetworks names the overlay networks that both sides created before they met. It ignores failed queries,
// because `weft status` reports these networks too.
func (p program) warnOfSeparateNetworks(ctx context.Context, socket string) {
	_, h, _ := p.fetchNamedStatus(ctx, func() (string, error) { return socket, nil })
	for _, n := range h.Networks {
		if n.VNI == 0 {
			continue
		}
		survey, _ := networkDriver{socket: socket}.survey(ctx, n.VNI)
		if err := create.CheckAgreement(hoststatus.Title(n), survey); err != nil {
			_, _ = fmt.Fprintln(p.err, "weft: "+terminal.Printable(err.Error()))
		}
	}
}

// joinToken returns the token of another host from an argument, or for "-" from standard input.
func (p program) joinToken(ctx context.Context, arg string) (token overlay.JoinConfig, err error) {
	text := []byte(arg)
	if arg == "-" {
		text, _ = p.readToken(ctx) // After an error, the token is missing.
		if ctx.Err() != nil {
			return token, steps.Interrupted(ctx)
		}
	}
	token, err = join.ParseToken(text)
	if err != nil {
		return token, usageError{err}
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return token, fmt.Errorf("read this host's addresses: %w", err)
	}
	if err := join.CheckOrigin(token, own); err != nil {
		return token, usageError{err}
	}
	return token, nil
}

// readToken reads one line from a terminal, or all of any other input.
func (p program) readToken(ctx context.Context) ([]byte, error) {
	resume := progress.Pause(ctx, "") // The ssh before a pipe may ask for a password.
	defer resume()
	in := io.LimitReader(p.in, maxTokenInput)
	if !isTerminal(p.in) {
		return readUntilInterrupt(ctx, func() ([]byte, error) { return io.ReadAll(in) })
	}
	_, _ = fmt.Fprintln(p.err, "Paste the line that `weft cluster token` prints on the other host:")
	return readUntilInterrupt(ctx, func() ([]byte, error) { return bufio.NewReader(in).ReadBytes('\n') })
}

// printFirewallHint says how to open the cluster's ports, if this host has an active firewall.
func (p program) printFirewallHint(ctx context.Context, token overlay.JoinConfig) {
	command := join.PortsOf(token.Peers[0]).OpenCommand(ctx, hostinfo.UFWEnabled(p.root), steps.Program{Name: "firewall-cmd"})
	if command != "" {
		_, _ = fmt.Fprintf(p.err, "This host has a firewall. Unless the cluster's ports are open, type:\n  %s\n", strings.ReplaceAll(command, "sudo ", p.sudo()))
	}
}
