package netchange

import (
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
)

// These are the options that weft network update refuses.
var (
	// PolicyOptions change with weft policy set.
	PolicyOptions = []string{"policy", "allow", "deny", "egress_policy"}
	// PlaceOptions decide where the containers are, and so which addresses they can have.
	PlaceOptions = []string{record.OptionMode, "parent", "bridge", "vlan", plugin.OptionInternal, plugin.OptionEnableIPv4}
	// SharedOptions must be the same on all hosts of an overlay.
	SharedOptions = []string{
		record.OptionVNI, "com.docker.network.driver.overlay.vxlanid_list", "port", record.OptionEncrypted, record.OptionJoin,
		"mtu", plugin.OptionMTU,
	}
)
