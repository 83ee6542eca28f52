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
