package remedy

import (
	"strings"

	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/internal/terminal"
)

// SetOption returns the plugin's advice to give a network options, which must need no quotes. The plugin knows neither
// the network's name nor whether Compose owns it, so the advice covers both.
func SetOption(networkID string, options ...string) string {
	if swarm.IsNetwork(networkID) {
		return RecreateWith(options...)
	}
	return "set " + strings.Join(options, " and ") + " in the network's driver_opts if Compose has created it, " +
		"or else type: weft network update " + terminal.Short(networkID) + optionFlags(options)
}

// RecreateWith is [SetOption] for a network that weft network update refuses.
func RecreateWith(options ...string) string {
	return "create the network again with" + optionFlags(options)
}

func optionFlags(options []string) string { return " -o " + strings.Join(options, " -o ") }

// SetPolicy returns the command that gives a network a policy, which is in the format of a policy file.
func SetPolicy(network, policy string) string { return SetPolicyWith("", network, policy) }

// SetPolicyWith is [SetPolicy] for a user who types sudo, which is "sudo " or "", before weft.
func SetPolicyWith(sudo, network, policy string) string {
	lines := strings.ReplaceAll(strings.TrimSpace(policy), "\n", "' '")
	return `printf '%s\n' '` + lines + "' | " + sudo + "weft policy set " + network + " -"
}

// KeepOrDropPolicy returns the choices for a policy of `weft policy set` that a network's options do not name. It ends
// with a command.
func KeepOrDropPolicy(name string) string {
	return "to keep it, run `weft policy init` in the network's Compose project, or create it again with the option `policy_name: " + name + "`; " +
		"to drop it, which opens what it closed, run `weft policy forget " + name + "`"
}

// NamePolicy says how the policy of `weft policy set` becomes a running network's own. name is what it is stored under.
func NamePolicy(network, name string, ofCompose bool) string {
	if ofCompose {
		return "run `weft policy init` in the project's directory"
	}
	return "run `weft network update " + network + " -o policy_name=" + name + "`, which restarts its containers"
}
