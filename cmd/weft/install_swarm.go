package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/manage/join"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/overlay"
)

const swarmPlugin = remedy.SwarmPlugin

const socketQuestion = `With Docker's socket, a service's name leads to its tasks. Without it, services need
--endpoint-mode dnsrr. But whoever controls the plugin then controls the host.
Give the plugin Docker's socket?`

// expandSwarmFlag adds what --swarm stands for: SCOPE=global, and the default of --plugin.
func expandSwarmFlag(flags *pflag.FlagSet, given settings.Values) error {
	if scope, ok := given["SCOPE"]; ok && input.Keyword(scope) != "global" {
		return usageErrorf("--swarm and SCOPE=: a swarm needs SCOPE=global; write one of them")
	}
	given["SCOPE"] = "global"
	if flags.Changed("plugin") {
		return nil
	}
	return flags.Set("plugin", swarmPlugin)
}

// prepareSwarmNode refuses to convert an ordinary plugin, or to add a second one for the swarm's instance. At a
// terminal, it offers Docker's socket to a plugin that lacks it, unless the arguments have decided that.
func (p program) prepareSwarmNode(ctx context.Context, t installTarget, given settings.Values, noQuestion bool) error {
	if t.plugin != nil && !t.plugin.ForSwarm() {
		return usageErrorf("--swarm: the plugin %s is installed without SCOPE=global; choose another name with --plugin", t.name)
	}
	for _, other := range t.others {
		if t.plugin == nil && given["INSTANCE"] == "" && other.ForSwarm() {
			return usageErrorf("--swarm: this node has the plugin %s for that; add --plugin %[1]s", other.ShortName())
		}
	}
	if _, decided := given[settings.EngineSource]; decided || noQuestion || !isTerminal(p.in) {
		return nil
	}
	granted, err := t.hasDockerSocket(ctx)
	if err != nil || granted {
		return err
	}
	if p.confirm(ctx, socketQuestion) {
		given[settings.EngineSource] = t.docker.Socket
	}
	if ctx.Err() != nil {
		return errors.New("interrupted; nothing is changed")
	}
	return nil
}

// warnOfSwarmKernel warns if the settings are for a swarm, and the kernel cannot serve the addresses of services.
func warnOfSwarmKernel(given settings.Values, warn func(string)) {
	if input.Keyword(given["SCOPE"]) == "global" && slices.Contains(hostinfo.UnmetRequirements(), hostinfo.ServiceAddresses) {
		warn(hostinfo.ServiceAddresses.Warning())
	}
}

// hasDockerSocket reports whether the plugin is installed, and has Docker's socket.
func (t installTarget) hasDockerSocket(ctx context.Context) (bool, error) {
	if t.plugin == nil {
		return false, nil
	}
	plugin, err := t.docker.Manage(ctx, t.name)
	if err != nil {
		return false, err
	}
	current, defaults, err := settings.Read(plugin)
	return current[settings.EngineSource] != defaults[settings.EngineSource], err
}

// printSwarmSteps prints the ports that a swarm's nodes need, and how to create the first network.
func (p program) printSwarmSteps(ctx context.Context, driver string, current settings.Values) {
	port := cmp.Or(strings.TrimSpace(current["GOSSIP_PORT"]), strconv.Itoa(daemon.SwarmPort))
	node := net.JoinHostPort("localhost", port)
	p.printNote(fmt.Sprintf("\nEach node needs this plugin, and %s open to the others.", join.PortsOf(node)))
	p.printFirewallHint(ctx, overlay.JoinConfig{Peers: []string{node}})
	p.printNote("\nNext, on a manager: docker network create -d " + driver + " --attachable net1")
}
