package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/install"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/terminal"
)

// installTarget is what `weft install` and `weft uninstall --all` change.
type installTarget struct {
	name      string           // name is the plugin's name as typed.
	plugin    *install.Plugin  // plugin is nil if it is not installed.
	others    []install.Plugin // others are weft's other plugins.
	docker    docker.Client
	engine    engine.Info
	command   install.Command
	binDirSet bool // binDirSet is true if --bin-dir chose the command's directory.
	firewalld install.Firewalld
	units     install.ResolverUnits
	dropIn    install.NftablesDropIn
}

func (t installTarget) allPlugins() []install.Plugin {
	if t.plugin == nil {
		return t.others
	}
	return append([]install.Plugin{*t.plugin}, t.others...)
}

func (t installTarget) otherNames() string {
	var names []string
	for _, other := range t.others {
		names = append(names, other.Name)
	}
	return strings.Join(names, ", ")
}

// choiceAdvice says how a command chooses a plugin if none has the default name.
func (t installTarget) choiceAdvice(command string) string {
	if command == "install" && len(t.others) == 1 && t.others[0].HasName(swarmPlugin) && t.others[0].ForSwarm() {
		return "add --swarm to upgrade it, or --plugin weft to install the ordinary plugin beside it"
	}
	return "choose a plugin's name with --plugin"
}

var pluginNameSyntax = lazyregexp.New(`^[a-z0-9][a-z0-9_.:/-]*(:[\w.-]+)?$`)

// installTargetFlags adds --plugin and --bin-dir. It returns a function that finds the target once they are parsed.
func (p program) installTargetFlags(c *cobra.Command) func() (installTarget, error) {
	name := c.Flags().String("plugin", "weft", "the plugin's name in docker plugin ls")
	binDir := c.Flags().String("bin-dir", "", "directory of the command weft (default /usr/local/bin; with rootless Docker ~/.local/bin)")
	return func() (installTarget, error) {
		if !pluginNameSyntax().MatchString(*name) {
			return installTarget{}, usageErrorf("--plugin %s: not a name for a plugin; write it in lower case, as weft-swarm", steps.Masked(*name))
		}
		if strings.HasPrefix(*binDir, "~") {
			return installTarget{}, usageErrorf("--bin-dir %s: the shell has not expanded ~; write the full path", *binDir)
		}
		if !p.superuser {
			return installTarget{}, fmt.Errorf("%s: this needs root; repeat it with sudo", c.Name())
		}
		t, err := p.findInstallTarget(c.Context(), *name, *binDir)
		if err == nil && t.plugin == nil && len(t.others) > 0 && !c.Flags().Changed("plugin") {
			err = usageErrorf("weft is installed as %s; %s", t.otherNames(), t.choiceAdvice(c.Name()))
		}
		return t, err
	}
}

func (p program) findInstallTarget(ctx context.Context, name, binDir string) (t installTarget, err error) {
	t.name = name
	if t.docker, err = p.dockerClient(); err != nil {
		return t, err
	}
	if t.engine, err = t.docker.Info(ctx); err != nil {
		return t, err
	}
	if t.plugin, t.others, err = install.Find(ctx, t.docker, name); err != nil {
		return t, err
	}
	t.firewalld = install.Firewalld{Client: steps.Program{Name: "firewall-cmd"}, Ignore: t.engine.Rootless()}
	t.units = install.ResolverUnits{Root: p.root, Ignore: t.engine.Rootless()}
	t.dropIn = install.NftablesDropIn{Root: p.root, Ignore: t.engine.Rootless()}
	t.command.NewerPlugin = install.NewerPlugin(t.allPlugins(), version)
	t.binDirSet = binDir != ""
	if !t.binDirSet {
		t.command.Packaged = p.hostPath("/usr/bin/weft")
		binDir = p.hostPath("/usr/local/bin")
		if t.engine.Rootless() {
			binDir = filepath.Join(p.env("HOME"), ".local/bin")
		}
	}
	t.command.Path, err = filepath.Abs(filepath.Join(binDir, "weft"))
	return t, err
}

// printNote prints a line unless it is empty. It ignores errors, because a lost terminal must not stop a change.
func (p program) printNote(line string) {
	if line != "" {
		_, _ = fmt.Fprintln(p.adviceOut(), terminal.Printable(line))
	}
}
