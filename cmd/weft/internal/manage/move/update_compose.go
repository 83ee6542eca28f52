package move

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/create"
	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/handover"
	"github.com/weftnet/weft/internal/plugin"
)

// ComposeError refuses to update the network of a Compose project.
type ComposeError struct {
	error
	Lines string // what to merge into the Compose file
}

// composeError has the lines for the changes, and for what Compose would lose with the network.
func (p *NetworkPlan) composeError(x *handover.Export, n status.Network) error {
	from, changes := p.From, p.move.Changes
	options := maps.Collect(maps.All(x.Overrides))
	for _, key := range []string{record.OptionHostFirewall, plugin.OptionHostBinding, record.OptionVNI, record.OptionEncrypted, "discovery_types"} {
		if value := x.Defaults[key]; value != "" {
			options[key] = value
		}
	}
	maps.Copy(options, changes.Options)
	var added []string
	for _, subnet := range p.To.compared().Subnets() {
		if !slices.Contains(from.compared().Subnets(), subnet) {
			added = append(added, subnet.String())
		}
	}
	networkKey := from.Labels["com.docker.compose.network"]
	version := from.Labels["com.docker.compose.version"]
	var lines []string
	if networkKey == from.Name && strings.HasPrefix(version, "1.") {
		// If the file sets name:, Compose 1 records that and not the key. Options below a wrong key have no effect.
		lines = append(lines, fmt.Sprintf("# Replace %s below with the key of the network that has name: %[1]s.", from.Name))
	}
	lines = append(lines, create.ComposeChanges(networkKey, options, changes.IPv6, added))
	for _, command := range p.restoreCommands() {
		lines = append(lines, "# Afterwards, repeat: "+command)
	}
	if len(n.SavedPorts) > 0 || len(x.UnsavedPorts) > 0 {
		lines = append(lines, "# Afterwards, repeat `weft publish` for the ports that `weft ps` no longer shows.")
	}
	for _, note := range p.notes {
		lines = append(lines, "# "+note)
	}
	return ComposeError{
		fmt.Errorf("network %s belongs to the Compose project %s; merge the lines above into its file, %s",
			from.Name, from.Labels[projectLabel], compose.RecreateAdvice(from.Labels[projectLabel], version)),
		strings.Join(lines, "\n"),
	}
}
