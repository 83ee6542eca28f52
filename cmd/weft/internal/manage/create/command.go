package create

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/internal/terminal"
)

// A host that has just joined waits up to surveyTimeout for the others.
const (
	surveyTimeout = 10 * time.Second
	surveyPause   = 250 * time.Millisecond
)

// Command has what `weft network create` needs of the host.
type Command struct {
	Runner   steps.Runner
	Docker   func(args ...string) steps.Step
	Driver   string // Driver is the plugin's name for docker network create -d.
	HasNames bool   // HasNames means that the plugin has Docker's socket.
	ForSwarm bool   // ForSwarm means that the plugin has SCOPE=global.
	Service  bool   // Service means that weft is no managed plugin, and so cannot get that socket.
	Instance string // Instance is the argument of --instance, if the host has several plugins.
	HasUFW   bool
	HostDNS  []netip.Addr // HostDNS lists the servers in the host's resolv.conf.
	Host     hostinfo.Topology
	Networks []engine.Network
	Survey   func(ctx context.Context, vni uint32) (cluster.Survey, error)
	// Policies asks the plugin for the policies in effect.
	Policies func(ctx context.Context) ([]matrix.Network, error)
	// StoredPolicies asks it for the policies that it keeps by name.
	StoredPolicies func(ctx context.Context) ([]status.StoredPolicy, error)
	// SwapsAddresses means that the engine does not say which container an address is for.
	SwapsAddresses bool
	// NeedsDNSRoute means that the engine withholds DNS queries, and the plugin lacks DNS_DEFAULT_ROUTE=true.
	NeedsDNSRoute bool
	// KernelTooOldFor lists the features that need a newer kernel.
	KernelTooOldFor []hostinfo.Requirement
	// Sudo precedes the advised commands that need root.
	Sudo string
	// ProbeDHCP is the function of that name, or nil without the privileges for it.
	ProbeDHCP func(ctx context.Context, link string, ownMACs bool) error
	// EngineConfig holds the network settings of dockerd. EngineConfigErr says why it may have others.
	EngineConfig    engine.Config
	EngineConfigErr error
	Warn            func(line string)
}

// Run creates the network, unless it exists as requested.
func (c Command) Run(ctx context.Context, r Request) error {
	if err := c.createOrConfirm(ctx, r); err != nil {
		return err
	}
	c.warnOfWithheldDNS(r)
	return nil
}

func (c Command) createOrConfirm(ctx context.Context, r Request) error {
	r, err := r.completeRange(c.Host)
	if err != nil {
		return err
	}
	for _, existing := range c.Networks {
		if existing.Name == r.given.name {
			return c.confirm(ctx, r, existing)
		}
	}
	if err := c.checkPredecessor(ctx, r); err != nil {
		return err
	}
	switch {
	case r.lan:
		return c.createLAN(ctx, r)
	case r.overlay:
		return c.createOverlay(ctx, r)
	}
	n := c.withEngineDefaults(r.given)
	if err := c.run(ctx, n, c.createStep(n)); err != nil || c.Runner.DryRun {
		return err
	}
	if c.ForSwarm { // The network is not attachable, so docker run cannot use it.
		_, err := fmt.Fprintf(c.Runner.Out, "Created %s, an overlay network for the swarm's services: see docs/swarm.md.\n", r.given.name)
		return err
	}
	return c.report(r.given, fmt.Sprintf("Created %s, a bridge network on this host.", r.given.name))
}

// run runs the steps that create a network. A real run leaves the checks to the plugin, which may be newer.
func (c Command) run(ctx context.Context, n network, list ...steps.Step) error {
	c.warnOfOldKernel(n)
	if err := c.Runner.Run(ctx, list...); err != nil || !c.Runner.DryRun {
		return err
	}
	if err := cmp.Or(n.checkOptions(), n.checkGateway(), c.checkBridgeSubnet(n)); err != nil {
		return fmt.Errorf("this would fail: %w", err)
	}
	return nil
}

func (c Command) createStep(n network) steps.Step {
	return c.Docker(n.dockerArgs(c.Driver)...).UndoneBy(c.Docker("network", "rm", n.name))
}

func (c Command) createLAN(ctx context.Context, r Request) error {
	n, l, err := c.planLAN(r)
	if err != nil {
		return err
	}
	c.warnOfHypervisor(n)
	// The plugin requires an answer from a DHCP server only if it gets no subnet, but `docker run --ip` needs one.
	list := []steps.Step{c.createStep(n)}
	hasSubnet := len(n.subnets) > 0
	switch {
	case !r.leases() || l.newVLAN || !hasSubnet:
	case c.ProbeDHCP != nil:
		probe := steps.Check(func(ctx context.Context) error { return c.ProbeDHCP(ctx, l.Name, n.hasOwnMACs()) })
		list = []steps.Step{probe, c.createStep(n)}
	case r.leavesSubnetOpen():
		list = []steps.Step{c.probeThroughPlugin(n), c.createStep(n)}
	}
	if err := c.run(ctx, n, list...); err != nil {
		return l.adviseRange(n, err)
	}
	if c.Runner.DryRun {
		return nil
	}
	lines := l.summary(n)
	if c.SwapsAddresses {
		lines = append(lines, "Before Docker 29, containers may swap addresses when they restart.", c.pinAdvice(n.name, hasSubnet))
	}
	return c.report(n, lines...)
}

// pinAdvice says how containers keep their addresses before Docker 29. Docker accepts --ip only with --subnet.
func (c Command) pinAdvice(name string, hasSubnet bool) string {
	if !hasSubnet {
		return "weft address pin prevents that, but only if you create the network with --subnet."
	}
	return "To prevent that, start them and type: " + c.Sudo + "weft address pin --network " + name
}

func (r Request) leavesSubnetOpen() bool {
	return len(r.given.subnets) == 0 && !r.given.gateway.IsValid()
}

func (n network) withoutSubnet() network {
	n.subnets = nil
	n.gateway = netip.Addr{}
	return n
}

func (c Command) createOverlay(ctx context.Context, r Request) error {
	if r.given.hasDNS() && c.SwapsAddresses && !c.HasNames {
		return fmt.Errorf("-o dns=true: before Docker 29, names need Docker's socket, with which the plugin controls the host; "+
			"leave the option out, or first %s", c.installation(r).Adapt("type "+c.Sudo+grantSocket))
	}
	s, err := c.awaitSurvey(ctx, r.given)
	if err != nil {
		return err
	}
	n, err := planOverlay(r, s, c.usedSubnets(), c.HasNames)
	if err != nil {
		return err
	}
	// Each host advertises before it asks again. So of two that create the network at once, at least one sees the other.
	agree := steps.Check(func(ctx context.Context) (err error) {
		if s, err = c.awaitSurvey(ctx, n); err != nil {
			return err
		}
		if reason := disagreement(s); reason != "" {
			return fmt.Errorf("network %s: %s; repeat this command", n.name, reason)
		}
		return nil
	})
	if err := c.run(ctx, n, c.createStep(n), agree); err != nil || c.Runner.DryRun {
		return err
	}
	encryption := "not encrypted"
	if s.Own != nil && s.Own.Encryption != unencrypted {
		encryption = "encrypted"
	}
	lines := []string{fmt.Sprintf("Created %s with subnet %s. Traffic between hosts is %s.", n.name, n.subnets[0], encryption)}
	return c.report(n, append(lines, c.overlaySummary(r, n, s)...)...)
}

// awaitSurvey asks until a host has the network, all hosts have answered, or the time is over.
func (c Command) awaitSurvey(ctx context.Context, n network) (cluster.Survey, error) {
	defer progress.Begin(ctx, "asking the other hosts about the network").End()
	vni, err := n.vni()
	if err != nil {
		return cluster.Survey{}, err
	}
	for start := time.Now(); ; {
		s, err := c.Survey(ctx, vni)
		if err != nil || !s.Clustered || len(s.Hosts) > 0 || s.Incomplete == "" || time.Since(start) >= surveyTimeout {
			return s, err
		}
		if !supervise.Sleep(ctx, surveyPause) {
			return s, steps.Interrupted(ctx)
		}
	}
}

func (c Command) usedSubnets() (list []usedSubnet) {
	for _, n := range c.Networks {
		for _, subnet := range networkOf(n).subnets {
			list = append(list, usedSubnet{subnet, "network " + n.Name})
		}
	}
	for _, link := range c.Host.Links {
		for _, a := range link.Addrs {
			list = append(list, usedSubnet{a.Masked(), "interface " + link.Name})
		}
	}
	for _, route := range c.Host.Routes {
		list = append(list, usedSubnet{route.To, strings.TrimSuffix("a route through "+route.Link, " through ")})
	}
	return list
}

// confirm returns an error unless an existing network is the requested one.
func (c Command) confirm(ctx context.Context, r Request, existing engine.Network) error {
	n := networkOf(existing)
	if strings.TrimSuffix(existing.Driver, ":latest") != strings.TrimSuffix(c.Driver, ":latest") {
		return existsError(n, "with the driver "+existing.Driver)
	}
	want, setPolicy, err := c.comparePolicy(ctx, r, existing)
	if err != nil {
		return err
	}
	if difference := want.difference(n); difference != "" {
		command := want.updateCommand(existing)
		if command == "" {
			return existsError(n, difference)
		}
		if setPolicy != "" {
			difference += ", and with another policy"
			command += " && " + setPolicy
		}
		return fmt.Errorf("network %s: exists already, %s; to change it: %s%s", n.name, difference, c.Sudo, command)
	}
	lines := []string{fmt.Sprintf("Network %s exists already; nothing was changed.", n.name)}
	if r.overlay {
		s, err := c.confirmOverlay(ctx, r, n)
		if err != nil {
			return err
		}
		lines = append(lines, c.overlaySummary(r, n, s)...)
	}
	if setPolicy != "" {
		return fmt.Errorf("network %s: exists already, with another policy; to change it%s: %s", n.name, r.whereChanged(), setPolicy)
	}
	return c.report(n, lines...)
}

// updateCommand returns the weft network update that turns an existing network into the requested one, or "".
func (r Request) updateCommand(existing engine.Network) string {
	updated := networkOf(existing)
	updated.options = map[string]string{}
	maps.Copy(updated.options, existing.Options)
	own := status.Network{ID: existing.ID, Mode: input.Keyword(existing.Options["mode"])}
	var flags []string
	for _, key := range sortedKeys(r.given.options) {
		value := r.given.options[key]
		if sameValue(value, existing.Options[key]) {
			continue
		}
		flag := netchange.Option(key, value)
		if !netchange.CanUpdate(existing, own, flag) {
			return ""
		}
		flags = append(flags, flag)
		updated.options[key] = value
	}
	if len(flags) == 0 || r.difference(updated) != "" {
		return ""
	}
	return netchange.Advice(existing, own, strings.Join(flags, " "))
}

func (c Command) confirmOverlay(ctx context.Context, r Request, n network) (s cluster.Survey, err error) {
	if n.ipam["space"] == "" {
		return s, existsError(n, "without one pool of addresses for all hosts")
	}
	if s, err = c.awaitSurvey(ctx, n); err != nil {
		return s, err
	}
	if s.Own == nil {
		return s, unknownToPluginError(n.name)
	}
	if asked, ok := r.given.options["encrypted"]; ok && encryptionOf(asked) != s.Own.Encryption {
		return s, existsError(n, "with encryption "+s.Own.Encryption)
	}
	return s, CheckAgreement(n.name, s)
}

// CheckAgreement returns an error if another host has created an existing overlay network separately.
func CheckAgreement(name string, s cluster.Survey) error {
	if reason := disagreement(s); reason != "" {
		return fmt.Errorf("network %s: %s; on one of the two, type docker network rm %[1]s and create it again", name, reason)
	}
	return nil
}

func unknownToPluginError(name string) error {
	return fmt.Errorf("network %s: Docker has it, but the plugin does not; see weft doctor", name)
}

func existsError(n network, difference string) error {
	return fmt.Errorf("network %s: exists already, %s; choose another name, or first type docker network rm %[1]s", n.name, difference)
}

// report prints lines, and then how to start a container.
func (c Command) report(n network, lines ...string) error {
	c.warnOfLostDNS(n)
	run := "  docker run -d --network " + n.name
	if n.servesNames() {
		lines = append(lines, fmt.Sprintf("With --dns %s, containers find each other by name, on the hosts that created the network with dns=true.", n.gateway))
		if !c.HasNames {
			lines = append(lines, "Aliases and Compose's service names need Docker's socket: see docs/names.md.")
		}
		if c.HasUFW && n.options["egress_allow"] == "" { // With egress_allow, queries arrive at another port.
			lines = append(lines, "ufw must let them ask: ufw allow in on "+datapath.BridgePrefix+"+ to any port 53")
		}
		run += " --dns " + n.gateway.String()
	} else if n.options["egress_allow"] != "" {
		run += " --dns 1.1.1.1" // Any public address will do, because weft answers in its place.
	}
	for _, line := range append(lines, "Start a container, and see its address:", run+" nginx", "  "+c.Sudo+"weft ps") {
		if _, err := fmt.Fprintln(c.Runner.Out, terminal.Printable(line)); err != nil {
			return err
		}
	}
	return nil
}
