// Package netchange words the advice to change an option of an existing network.
package netchange

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/terminal"
)

// IPv6 is the flag that gives a network IPv6.
const IPv6 = "--ipv6"

// Option returns the flag that sets a driver option, quoted for a shell.
func Option(key, value string) string {
	return "-o " + quote(key) + "=" + quote(value)
}

// quote also quotes a comma, which ends a flag in a sentence, and an equals sign, which ends a key.
func quote(word string) string {
	if strings.ContainsAny(word, ",=") {
		return remedy.Quoted(word)
	}
	return remedy.ShellWord(word)
}

// Advice returns the command that gives a network one flag. If there is none, it says to create the network again, or
// what to write in its Compose file. Put it last in a message, so that the command ends with the line.
//
// n is from the engine's snapshot, whose names need no quotes. own is its status, or zero unless weft is its driver.
func Advice(n engine.Network, own status.Network, flag string) string {
	switch {
	case CanUpdate(n, own, flag):
		return "weft network update " + n.Name + " " + flag + pluginFlag(n.Driver)
	case replaceable(n) && canMigrate(n, flag):
		return "weft migrate --network " + n.Name + " " + flag
	case n.Name == "bridge": // Docker's default bridge cannot be removed.
		return "move the containers to a network that you create with " + flag
	case n.Labels.ComposeVersion != "" && needsWeft(n, flag):
		return projectMoveAdvice(n, flag)
	}
	return Rewritten(n, "create network "+n.Name+" again with "+flag)
}

// Rewritten returns advice about a network, with YAML in place of flags if Compose has created the network.
func Rewritten(n engine.Network, advice string) string {
	return compose.NetworkAdvice(advice, n.Labels.ComposeProject, n.Labels.ComposeVersion)
}

// AdviceFor is [Advice] for a network of weft's. e is nil if Docker does not respond.
func AdviceFor(e *engine.Engine, own status.Network, flag string) string {
	if e != nil {
		for _, n := range e.Networks {
			if n.ID == own.ID {
				return Advice(n, own, flag)
			}
		}
	}
	return Advice(engine.Network{Name: terminal.Short(own.ID)}, own, flag)
}

// needsWeft reports whether a network has a driver of Docker's that would ignore a flag.
func needsWeft(n engine.Network, flag string) bool {
	known := n.Driver == record.ModeBridge && strings.HasPrefix(flag, "-o "+plugin.OptionPrefix)
	return canMigrate(n, flag) && !known
}

// projectMoveAdvice says how a network of Compose gets weft's driver and a flag, with one recreation of its containers.
func projectMoveAdvice(n engine.Network, flag string) string {
	if n.Driver == record.ModeIPvlan { // weft migrate leaves a project's ipvlan networks alone.
		return Rewritten(n, "create network "+n.Name+" again with -d weft:latest, -o mode=ipvlan and "+flag)
	}
	return compose.FlagsAsYAML("add "+flag) + " to network " + n.Name + " in its Compose file; " +
		"Docker's driver ignores that, so then type in the project's directory: weft migrate --in-place"
}

func replaceable(n engine.Network) bool {
	return n.Labels.ComposeProject == "" && n.Labels.ComposeVersion == "" && n.Scope != "swarm" && n.IPAM.Options["server"] == ""
}

// CanUpdate reports whether [Advice] returns weft network update.
func CanUpdate(n engine.Network, own status.Network, flag string) bool {
	if !replaceable(n) || own.ID == "" || own.Warning != "" || len(own.Misreads) > 0 {
		return false
	}
	if flag == IPv6 {
		return own.Mode != record.ModeOverlay && own.Mode != record.ModeRouted
	}
	key, _, _ := strings.Cut(strings.TrimPrefix(flag, "-o "), "=")
	o, known := optionspec.FindNetworkOption(key)
	return !known || o.Update == optionspec.Updatable && !o.SharedIn(own.Mode)
}

func canMigrate(n engine.Network, flag string) bool {
	movable := slices.Contains([]string{record.ModeBridge, record.ModeMacvlan, record.ModeIPvlan}, n.Driver)
	return movable && flag != IPv6 && n.Name != "bridge" && n.Name != "docker_gwbridge"
}

// pluginFlag returns the flag, after a space, that makes a command use a driver, or "" if that is the default.
func pluginFlag(driver string) string {
	if slices.Contains([]string{"", "weft", "weft:latest"}, driver) {
		return ""
	}
	return " --plugin " + quote(driver)
}
