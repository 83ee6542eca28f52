package kernel

import (
	"github.com/weftnet/weft/internal/kernel/rtnl"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// dockerNetworkBridge matches the names that Docker gives to the bridges of user-defined networks.
var dockerNetworkBridge = lazyregexp.New(`^br-[0-9a-f]{12}$`)

// admitsBroadcasts reports whether UDP broadcasts from a link may reach published ports. Those of internal networks may
// not. That excludes all networks of other instances, and Docker's user-defined ones, which weft cannot tell from
// internal ones. Host sub-interfaces are excluded too, because they get a copy of each broadcast on their parent.
func (k *Kernel) admitsBroadcasts(index int) bool {
	link, err := k.links.At(index)
	return err == nil && k.admitsBroadcastsFrom(link)
}

func (k *Kernel) admitsBroadcastsFrom(link rtnl.Link) bool {
	switch {
	case link.Kind == "vlan": // It leads to a LAN, whoever created it.
		return true
	case link.Another():
		return false
	case link.Ours():
		return link.Kind == "bridge" && !k.firewall.Internal(link.Name)
	}
	return !dockerNetworkBridge().MatchString(link.Name)
}
