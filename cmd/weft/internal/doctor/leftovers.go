package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/hostdns"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// maxListed limits how many leftover objects one finding lists.
const maxListed = 8

// stopAdvice says how to get running containers off a network. A swarm would replace a stopped task.
func stopAdvice(names []string) string {
	if slices.ContainsFunc(names, remedy.IsTask) {
		return "remove the services and stop the containers that use it (" + strings.Join(names, ", ") + ")"
	}
	return "docker stop " + strings.Join(names, " ")
}

// Left returns what remains on a host after weft was removed, in the order in which to remove it. files lists
// weft's files that still exist.
func (f Facts) Left(files []string) Document {
	d := Document{Checked: "interfaces, nftables, FORWARD, files, Docker's networks", Findings: append([]health.Finding{}, checkUnread(f)...)}
	running := false // whether containers run on weft's networks
	if f.Engine != nil {
		for _, n := range f.Engine.Networks {
			name, _, _ := strings.Cut(n.Driver[strings.LastIndex(n.Driver, "/")+1:], ":")
			if name != "weft" {
				continue
			}
			finding := health.LeftBehind.Of("network "+n.Name, "Docker has it, with driver %s", n.Driver)
			do := steps.Line("docker network rm", n.Name)
			if users := f.containersOn(n.ID); len(users) > 0 {
				running = true
				finding.Follows += "; save the data of containers with --rm first, because docker stop deletes them"
				do = stopAdvice(users) + "; " + do
			}
			d.Findings = append(d.Findings, finding.Doing("%s", do))
		}
	}
	for _, p := range f.Plugins {
		if p.Error == "" {
			finding := health.LeftBehind.Of("plugin", "it runs")
			d.Findings = append(d.Findings, finding.Doing("remove its networks, then %s", uninstallAdvice(p.Installation)))
		}
	}
	if list := f.Host.Leftovers(); len(list) > 0 {
		detail := strings.Join(list[:min(len(list), maxListed)], "; ")
		if more := len(list) - maxListed; more > 0 {
			detail += fmt.Sprintf("; and %d more", more)
		}
		do := strings.Join(f.uninstallCommands(), "; ")
		if running {
			do = "stop the containers and remove the networks above, then " + do
		}
		d.Findings = append(d.Findings, health.LeftBehind.Of("kernel", "%s", detail).Doing("%s", do))
	}
	for _, path := range files {
		do := steps.Line("rm -r", path)
		if !strings.HasSuffix(path, ".sock") {
			do += ", which deletes the service's records for good"
		}
		if instance, ok := hostdns.InstanceOf(path); ok { // uninstall also reloads the host's resolver
			do = "weft uninstall --instance " + instance
		}
		d.Findings = append(d.Findings, health.LeftBehind.Of("file", "%s", path).Doing("%s", do))
	}
	for _, file := range f.savedRulesets {
		d.Findings = append(d.Findings, health.LeftBehind.Of("saved firewall", "%s", file.Path).Doing("%s", file.Remedy()))
	}
	d.Findings = append(d.Findings, checkDamagedForwardRules(f)...)
	d.Findings = append(d.Findings, checkForwardingGuard(f)...)
	return d
}

// uninstallAdvice says how to remove a running plugin.
func uninstallAdvice(in remedy.Installation) string {
	if in.Service {
		return "systemctl disable --now weft, then weft uninstall"
	}
	command := "weft uninstall --all"
	if name := strings.TrimSuffix(in.Plugin, ":latest"); name != "" && name != "weft" {
		command += " --plugin " + name
	}
	return command + ", which deletes its records and settings"
}

// containersOn returns the names of the containers that run on a network.
func (f Facts) containersOn(network string) (names []string) {
	for _, c := range f.Engine.Containers {
		if slices.ContainsFunc(c.Endpoints, func(e engine.Endpoint) bool { return e.Network == network && e.ID != "" }) {
			names = append(names, c.Name)
		}
	}
	return names
}

// uninstallCommands returns a command for each instance that has leftovers.
func (f Facts) uninstallCommands() []string {
	list := []string{"weft uninstall"}
	for _, t := range f.Host.Tables {
		_, name, ok := strings.Cut(t, " "+datapath.TableName+"_")
		name, _, _ = strings.Cut(name, ".") // strip the suffix of the table that stores the instance's records
		if ok && !slices.Contains(list, "weft uninstall --instance "+name) {
			list = append(list, "weft uninstall --instance "+name)
		}
	}
	return list
}
