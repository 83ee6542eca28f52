package netchange

import (
	"cmp"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// CreateLAN returns the command that creates a LAN network with the plugin and the host access of the network that it
// replaces.
func CreateLAN(replaced engine.Network, name string, flags ...string) string {
	driver := replaced.Driver
	if canMigrate(replaced, "") { // weft only assigns its addresses.
		driver = replaced.IPAM.Driver
	}
	args := append([]string{name, "--lan"}, flags...)
	if access := cmp.Or(replaced.Options["host_access"], "false"); access != "true" {
		args = append(args, "-o", "host_access="+access)
	}
	return steps.Line("weft network create", args...) + pluginFlag(driver)
}
