package remedy

import (
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/internal/terminal"
)

// SetOption returns the plugin's advice to give a network an option, which must need no quotes. The plugin knows
// neither the network's name nor whether Compose owns it; the command then prints the lines for the file.
func SetOption(networkID, option string) string {
	if swarm.IsNetwork(networkID) {
		return "create the network again with -o " + option
	}
	return "type: weft network update " + terminal.Short(networkID) + " -o " + option
}
