package compare

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// Result is what the checks after a move have found. It is valid with an error too.
type Result struct {
	Unannounced []string // the lines about the changes that showed only afterwards

	lostPorts     []string // the listeners that a move to weft has ended without announcing it
	portsUnknown  bool     // whether the plugin did not tell its ports
	healthPending bool     // whether the wait ended before a health check had a result
}

// Compare finds the changes that were not announced. A move to weft fails if one opens a path, or if the
// networks close one. A container that is still starting may lack ports and routes, so those count only after the wait.
func (sc Scope) Compare(ctx context.Context, b Baseline) (r Result, err error) {
	if b.Networks == nil {
		return r, nil
	}
	networks, err := ListNetworks(ctx, sc.Docker)
	if err != nil {
		return r, err
	}
	containers, err := sc.Docker.ListAndInspect(ctx, sc.Filter, sc.isMember)
	if err != nil {
		return r, err
	}
	list := slices.Concat(sc.networkChanges(b.Networks, networks), sc.ruleChanges(nil, b.Networks, networks))
	closes := func(c Change) bool { return c.Effect == Closes && !slices.Contains(b.Announced, c.id()) }
	closing := slices.IndexFunc(list, closes)
	observed := sc.observe(ctx, containers, networks)
	for _, c := range sc.members(containers) {
		if now, found := observed[c.Name]; found {
			r.portsUnknown = r.portsUnknown || now.Ports == nil
			list = append(list, c.service.observedChanges(b.Replicas[c.Name], now)...)
			r.lostPorts = append(r.lostPorts, sc.lostPorts(b, networks, c, now)...)
		}
	}
	var opened []string
	for _, c := range list {
		switch {
		case slices.Contains(b.Announced, c.id()):
		case c.Effect == Opens && !sc.Undo:
			opened = append(opened, c.Text)
		case !slices.Contains(r.Unannounced, c.String()):
			r.Unannounced = append(r.Unannounced, c.String())
		}
	}
	if len(opened) > 0 {
		return r, fmt.Errorf("the move opened what was closed: %s; set the earlier value explicitly, and try again", strings.Join(slices.Compact(opened), "; "))
	}
	if closing >= 0 && !sc.Undo {
		return r, fmt.Errorf("the move closed what was open: %s", list[closing].Text)
	}
	return r, nil
}

// lostPorts describes the listeners that a container has lost unannounced, although its networks are to work as before.
func (sc Scope) lostPorts(b Baseline, after Networks, c member, now Observation) (lost []string) {
	moved := sc.Moved(b.Networks, after)
	intended := func(name string) bool { return closesOnPurpose(b.Networks[name], after[name]) }
	if sc.Undo || len(moved) == 0 || slices.ContainsFunc(moved, intended) {
		return nil
	}
	for _, change := range portChanges(c.Name, b.Replicas[c.Name].Ports, now.Ports) {
		if change.Effect == Closes && !slices.Contains(b.Announced, change.id()) {
			lost = append(lost, change.Text)
		}
	}
	return lost
}

// Verify checks the started containers, while the caller waits for its probes. An opening must not last during that
// wait, so it looks for those first, and again when all containers run.
func (sc Scope) Verify(ctx context.Context, b Baseline, await func(context.Context) (healthPending bool, err error)) (Result, error) {
	r, err := sc.Compare(ctx, b)
	if err != nil {
		return r, err
	}
	healthPending, err := await(ctx)
	if err != nil {
		return r, err
	}
	r, err = sc.Compare(ctx, b)
	r.healthPending = healthPending
	if err == nil && len(r.lostPorts) > 0 {
		return r, fmt.Errorf("the move closed what was open: %s", r.lostPorts[0])
	}
	return r, err
}

// Summary says what was checked.
func (sc Scope) Summary(probes []Probe, r Result) (lines []string) {
	names, ports := map[string]bool{}, map[string]bool{}
	for _, b := range probes {
		if b.Name != "" {
			names[b.Name] = true
		}
		if b.Port.IsValid() {
			ports[fmt.Sprint(b.Port.Port())] = true
		}
	}
	if len(names) > 0 {
		lines = append(lines, "Names that resolve as before: "+strings.Join(sortedKeys(names), ", "))
	}
	if !sc.Superuser {
		lines = append(lines, "Names, routes, interfaces and the addresses of ports were not checked, because that needs root.")
	} else if r.portsUnknown && !sc.Undo {
		lines = append(lines, "Warning: the addresses of ports were not compared, because the plugin did not answer; check them in weft ps.")
	}
	if len(ports) > 0 {
		lines = append(lines, "TCP ports that answer as before: "+strings.Join(sortedKeys(ports), ", "))
	}
	lines = append(lines, pathSummary(probes)...)
	if r.healthPending {
		lines = append(lines, "A health check has no result yet; watch it in docker ps.")
	}
	return append(lines, r.Unannounced...)
}
