package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/enginedefaults"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/policypaths"
	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/engine"
)

// policyPaths asks the plugin and Docker for the paths of the host's running containers. words are what the command will
// look up. If Docker does not answer, the result has only the policies.
func (p program) policyPaths(ctx context.Context, find func() (string, error), words ...string) (policypaths.Host, error) {
	var s policypaths.Sources
	if err := p.post(ctx, find, admin.PathPolicy, daemon.PolicyRequest{WithHostAddrs: true}, &s.Policies); err != nil {
		return policypaths.Host{}, err
	}
	if len(words) > 0 { // Only questions need the names, which take a list of all containers.
		if err := p.nameNetworksAndMembers(ctx, s.Policies, words); err != nil {
			return policypaths.Host{}, err
		}
	}
	h := p.statusAfterChange(ctx, find)
	s.Networks, s.Endpoints = h.Networks, h.Endpoints
	s.HostDNS = enginedefaults.HostDNS(p.hostPath("/etc/resolv.conf"))
	running := engine.Filter{"status": {"running", "paused"}}
	for _, n := range s.Policies {
		running["network"] = append(running["network"], n.ID)
	}
	err := p.askForNames(ctx, false, func(query context.Context, client docker.Client) error {
		e, err := client.QueryNetworks(query)
		if err != nil {
			return err
		}
		if err := e.ReadContainers(query, running); err != nil {
			return err
		}
		config, _ := client.ReadConfig(query) // Without it, Docker counts as having no setting dns.
		s.Engine, s.Inspect, s.EngineDNS = e, policypaths.Inspector(ctx, e), config.DNS
		return nil
	})
	return policypaths.New(s), err
}

// checkOpenedPorts refuses a policy that would open a published port merely by no longer naming it.
func checkOpenedPorts(paths policypaths.Host, n matrix.Network, next policy.Policy) error {
	ports := paths.OpenedPorts(n.ID, next)
	if len(ports) == 0 {
		return nil
	}
	var rules []string
	for _, port := range ports {
		rules = append(rules, fmt.Sprintf("lan,internet -> %s %s", port.Receiver(n.ID), port))
	}
	first := ports[0]
	return fmt.Errorf("network %s: without a rule for it, %s of %s would follow the network %s and open, so nothing was changed; "+
		"leave that rule in, or to close the port for all, this host too, add `deny %s`; to open it to everybody, add `allow %s`",
		n.Title(), first, first.Container.Name, first.Follows(n.ID), strings.Join(rules, "; deny "), strings.Join(rules, "; allow "))
}

// openedPortsNote names the same ports for a command that asks first.
func openedPortsNote(paths policypaths.Host, n matrix.Network, next policy.Policy) (note string) {
	for _, port := range paths.OpenedPorts(n.ID, next) {
		note += fmt.Sprintf("# %s of %s would follow the network %s, and open\n", port, port.Container.Name, port.Follows(n.ID))
	}
	return note
}
