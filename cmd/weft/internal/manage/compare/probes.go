package compare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/internal/engine"
)

// ProbeInterval is the pause before each round of probes.
const ProbeInterval = time.Second

const (
	probeTimeout   = 2 * time.Second
	parallelProbes = 32
	// closeTimeout is how long a connection must stay open. A proxy accepts it even if the container does not listen.
	closeTimeout = 500 * time.Millisecond
)

// Probe tests one thing that should work after the change as it did before. Without a name, a port or a path, it
// tests that the container has not failed.
type Probe struct {
	Replica string         `json:"replica"`           // the container's name
	Name    string         `json:"name,omitempty"`    // a name that the container resolves
	Port    netip.AddrPort `json:"port,omitzero"`     // a published TCP port of the container
	Healthy bool           `json:"healthy,omitempty"` // whether its health check must pass
	Path    Path           `json:"path,omitzero"`     // a path that is open from inside the container
}

// errHealthPending means that a health check has no result yet.
var errHealthPending = errors.New("health check pending")

// run returns what does not work in the probe's container. containers has all of them, by name.
func (b Probe) run(ctx context.Context, containers map[string]engine.Container) error {
	c := containers[b.Replica]
	switch {
	case b.Port.IsValid():
		if !answers(ctx, b.Port) {
			return fmt.Errorf("%s no longer answers at %s", c.Name, b.Port)
		}
	case c.State.Status == "exited" && c.State.ExitCode == 0: // It has finished its job.
	case c.State.Status != "running":
		return fmt.Errorf("%s no longer runs (exit code %d)", c.Name, c.State.ExitCode)
	case b.Healthy && c.State.Health.Status == "starting" && c.State.Health.FailingStreak == 0:
		return errHealthPending
	case b.Healthy && c.State.Health.FailingStreak > 0:
		return fmt.Errorf("%s no longer passes its health check", c.Name)
	case b.Name != "" && !resolves(ctx, c, b.Name):
		return fmt.Errorf("%s no longer resolves the name %s", c.Name, b.Name)
	case b.IsPath():
		return b.Path.try(ctx, c, containers[b.Path.Sibling])
	}
	return nil
}

func answers(ctx context.Context, port netip.AddrPort) bool {
	dialer := net.Dialer{Timeout: probeTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", port.String())
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetReadDeadline(time.Now().Add(closeTimeout)); err != nil {
		return false
	}
	_, err = conn.Read(make([]byte, 1))
	return err == nil || errors.Is(err, os.ErrDeadlineExceeded)
}

func resolves(ctx context.Context, c engine.Container, name string) bool {
	resolver, err := stubresolver.Read(c.HostsPath, c.ResolvConfPath)
	if err != nil {
		return false
	}
	ns, err := nettrace.Of(c.State.Pid)
	if err != nil {
		return false
	}
	defer ns.Close()
	result := resolver.Lookup(ctx, stubresolver.Query{Name: name, Timeout: probeTimeout, Dial: ns.DialUDP})
	return len(result.Addrs) > 0
}

// nameProbes has each container on a network look up the names of the next one.
func nameProbes(running []member, network string) (list []Probe) {
	members := slices.DeleteFunc(slices.Clone(running), func(c member) bool { return !c.AttachedTo(network) })
	for i, c := range members {
		next := members[(i+1)%len(members)]
		for _, alias := range next.Endpoint(network).Aliases {
			isShortID := len(alias) == 12 && strings.HasPrefix(next.ID, alias)
			if alias == next.Service || !isShortID && (alias != next.Name || next.Service == "") {
				list = append(list, Probe{Replica: c.Name, Name: alias})
			}
		}
	}
	return list
}

// portProbes returns a probe for each TCP port that has a fixed number on the host.
func portProbes(c engine.Container) (list []Probe) {
	for _, port := range sortedKeys(c.HostConfig.PortBindings) {
		for _, binding := range c.HostConfig.PortBindings[port] {
			host := binding.HostIP
			switch host {
			case "", "0.0.0.0":
				host = "127.0.0.1"
			case "::":
				host = "::1"
			}
			addr, err := netip.ParseAddrPort(net.JoinHostPort(host, binding.HostPort))
			if err == nil && addr.Port() != 0 && strings.HasSuffix(port, "/tcp") {
				list = append(list, Probe{Replica: c.Name, Port: addr})
			}
		}
	}
	return list
}

// PassingProbes returns the probes that pass before the change.
func (sc Scope) PassingProbes(ctx context.Context, containers []engine.Container, before, after Networks, moving []string) (passing []Probe) {
	running := slices.DeleteFunc(sc.members(containers), func(c member) bool { return c.State.Status != "running" })
	var all []Probe
	for _, c := range running {
		all = append(all, Probe{Replica: c.Name, Healthy: c.State.Health.Status == "healthy"})
		if !before[c.service.GatewayNetwork(before)].ignoresPorts() {
			all = append(all, portProbes(c.Container)...)
		}
	}
	if sc.Superuser {
		for _, network := range moving {
			all = append(all, nameProbes(running, network)...)
			all = append(all, pathProbes(running, network, before, after)...)
		}
	}
	for i, err := range runProbes(ctx, all, running) {
		if err == nil {
			passing = append(passing, all[i])
		}
	}
	return passing
}

func runProbes(ctx context.Context, probes []Probe, members []member) []error {
	containers := map[string]engine.Container{}
	for _, c := range members {
		containers[c.Name] = c.Container
	}
	results := make([]error, len(probes))
	var group errgroup.Group
	group.SetLimit(parallelProbes)
	for i, b := range probes {
		group.Go(func() error {
			results[i] = b.run(ctx, containers)
			return nil
		})
	}
	_ = group.Wait() // The errors are in results.
	return results
}

// RunProbes runs one round of probes, and returns the first failure. Once the wait has expired, a health check without
// a result is no failure: its interval may be longer than the wait.
func (sc Scope) RunProbes(ctx context.Context, probes []Probe, all []engine.Container, expired bool) (healthPending bool, err error) {
	results := runProbes(ctx, probes, sc.members(all))
	if !expired {
		return false, cmp.Or(results...)
	}
	pending := func(err error) bool { return errors.Is(err, errHealthPending) }
	healthPending = slices.ContainsFunc(results, pending)
	err = cmp.Or(slices.DeleteFunc(results, pending)...)
	if errors.Is(err, errUnreachable) {
		return false, fmt.Errorf("%w; check the host's firewall, or raise --wait", err)
	}
	if err != nil {
		return false, fmt.Errorf("%w; if it needs more than %v to start, raise --wait", err, sc.Wait)
	}
	return healthPending, nil
}
