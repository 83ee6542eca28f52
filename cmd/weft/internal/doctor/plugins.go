package doctor

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/release"
	"github.com/weftnet/weft/internal/terminal"
)

func (f Facts) networkNamesByID() map[string]string {
	if f.Engine == nil {
		return nil
	}
	names := map[string]string{}
	for _, n := range f.Engine.Networks {
		names[n.ID] = n.Name
	}
	return names
}

// checkPlugins returns the findings that each plugin reports, or a finding for a plugin that does not respond.
func checkPlugins(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		if p.Error == "" {
			p.MatchLostPolicies(f.networkNamesByID())
			for _, x := range p.Findings() {
				if name := cmp.Or(f.container(x.ID), f.containerAt(x.ID), x.Container); name != "" && f.Engine != nil {
					x = x.RestartingBy(f.restartAdvice(name))
				}
				if x.Code == health.PluginFailed && p.DamagedFile() != "" {
					x = adviseOnDamagedStore(x, p)
				}
				if name := f.containerAt(x.ID); name != "" && (x.Code == health.LeaseRefused || x.Code == health.LeaseFailing) {
					x.Subject = "address " + x.ID + " of " + name
				}
				if name := f.networkNamesByID()[x.ID]; name != "" && x.Code == health.SenderUnchecked {
					x.Do = strings.ReplaceAll(x.Do, terminal.Short(x.ID), name)
				}
				x.Do = f.containerAdvice(x)
				list = append(list, x)
			}
			continue
		}
		x := health.PluginDown.Of("", "%s", p.Error)
		if p.Slow {
			x = x.Doing("try again; if the host is not busy, run weft set --restart")
		} else if p.Installation.Service || f.hasStoppedService(p) {
			x = x.Doing("systemctl start weft")
		} else if f.EngineSlow {
			x = x.Doing("wait for Docker: an enabled plugin starts with it")
		} else if f.Engine == nil && f.Silent != "" {
			x = x.Doing("start Docker first: an enabled plugin starts with it")
		} else if names := f.installed(p); slices.ContainsFunc(names, f.isDamaged) {
			x = x.Doing("replace the plugin's damaged files first")
		} else if names != nil {
			x = x.Doing("%s", f.enableAdvice(names...))
		} else if f.Drivers != nil {
			x = x.Doing("run `weft install` again, with the same name and settings: docs/install.md; or start the package's service")
		}
		list = append(list, x)
	}
	return list
}

// enableAdvice says how to start disabled plugins. After an unfinished upgrade, a plugin may lack files or settings.
func (f Facts) enableAdvice(names ...string) string {
	for _, name := range names {
		if slices.Contains(f.halfUpgraded, name) {
			return "the upgrade of plugin " + name + " was interrupted; repeat `weft install`, with the same bundle and arguments"
		}
	}
	return "docker plugin enable " + strings.Join(names, "; docker plugin enable ")
}

// hasStoppedService reports whether a plugin that was not found is the service, whose socket ends with its process.
func (f Facts) hasStoppedService(p Plugin) bool {
	return p.Socket == "" && f.hasServiceRecords && len(f.Mounts) == 0 && f.installed(p) == nil
}

// adviseOnDamagedStore names the file's path on the host. The plugin's error has the one in its own mount namespace.
func adviseOnDamagedStore(finding health.Finding, p Plugin) health.Finding {
	path := filepath.Join(filepath.Dir(p.Socket), p.DamagedFile())
	commands := "type `" + steps.Line("mv", path, path+".damaged") + "`, then `weft set --restart`, then `weft network restore`"
	if p.BootFileDamaged() { // The networks and addresses remain.
		return finding.Doing("%s", commands)
	}
	return finding.Doing("restore the file from a backup; or %s, which cannot bring back reservations and changes by weft's commands: "+
		"docs/troubleshooting.md, Lost records", commands)
}

// installed returns the names that an unresponsive plugin may have in the engine. If its socket does not identify
// it, these are all plugins with "weft" in their name.
func (f Facts) installed(p Plugin) (names []string) {
	if name := f.Drivers[filepath.Base(filepath.Dir(filepath.Dir(p.Socket)))]; name != "" {
		return []string{strings.TrimSuffix(name, ":latest")}
	}
	for _, name := range f.Drivers {
		if strings.Contains(name, "weft") {
			names = append(names, strings.TrimSuffix(name, ":latest"))
		}
	}
	slices.Sort(names)
	return names
}

func checkVersions(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		if p.Error != "" {
			continue
		}
		commitsKnown := f.Commit != release.UnknownCommit && p.Commit != release.UnknownCommit
		switch {
		case p.Version != f.Version:
			list = append(list, health.VersionDiffers.Of("", "command %s, plugin %s", f.Version, p.Version))
		case commitsKnown && p.Commit != f.Commit:
			list = append(list, health.VersionDiffers.Of("", "two builds of %s: command %s, plugin %s", f.Version, f.Commit, p.Commit))
		}
	}
	return list
}

// DriverOf returns the name that a plugin has in the engine, or "" if the plugin belongs to another engine. alone is
// set if no other engine uses the plugin, which holds for managed plugins. managed maps the IDs of the engine's managed
// plugins to their names.
func DriverOf(p Plugin, managed map[string]string) (name string, alone bool) {
	if dir := filepath.Dir(p.Socket); filepath.Base(dir) == "propagated-mount" {
		return managed[filepath.Base(filepath.Dir(dir))], true
	}
	return strings.TrimSuffix(filepath.Base(p.Settings["socket"]), ".sock"), false
}

// pluginName returns a plugin's name for a suggested command.
func (f Facts) pluginName(p Plugin) string {
	name, managed := DriverOf(p, f.Drivers)
	if !managed {
		return "weft"
	}
	return cmp.Or(strings.TrimSuffix(name, ":latest"), "weft")
}
