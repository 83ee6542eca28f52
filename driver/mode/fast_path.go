package mode

import (
	"fmt"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// checkFastPath rejects options that conflict with fastpath=true.
func checkFastPath(n record.Network) error {
	o := n.Options
	if !o.FastPath {
		return nil
	}
	for _, c := range []struct {
		given     bool
		what, why string
	}{
		{!o.Policy.Zero(), "a policy", "frames between containers would bypass its rules"},
		{!o.ICC, "com.docker.network.bridge.enable_icc=false", "containers would reach each other"},
		{o.Rates != record.Rates{}, o.Rates.String(), "the fast path of a bridge network allows no rates or marks"},
		{o.Bridge != "", "the existing bridge " + o.Bridge, "frames would bypass that bridge's VLANs and filters"},
		{o.Via.Set(), "egress=" + o.Via.String(), "the host must see the replies that the egress gateway forwards"},
		{len(o.EgressAllow) > 0, "egress_allow", "the firewall would not see packets that leave through another container"},
	} {
		if c.given {
			return fmt.Errorf("option fastpath=true: conflicts with %s, because %s; use only one of the two", c.what, c.why)
		}
	}
	return nil
}

// usesFastPath reports whether a bridge network's frames take the fast path now. They would bypass a recording.
func usesFastPath(n record.Network) bool { return n.Options.FastPath && !n.Records() }

// fastPathNetwork returns the map of a bridge network's fast path. Its name comes from the network's ID, because a
// bridge's name of the user's choice would not mark it as [datapath.FastPath.Local].
func fastPathNetwork(n record.Network) []datapath.FastPath {
	if !usesFastPath(n) {
		return nil
	}
	name := record.BridgeName(n.ID)
	return []datapath.FastPath{{Tunnel: name, Link: name}}
}

// fastPathEndpoint returns the hook and the map entry of an endpoint on a bridge network's fast path.
func fastPathEndpoint(n record.Network, e record.Endpoint) []datapath.FastPath {
	if !usesFastPath(n) || e.MAC == (datapath.MAC{}) {
		return nil
	}
	// Frames from further addresses take the bridge, so their replies must too: otherwise, connection tracking finds
	// them invalid, and the bridge forgets the receiver's port and floods them.
	if len(e.Sender.Addrs) > 0 || len(e.Sender.MACs) > 0 {
		return nil
	}
	name, link := record.BridgeName(n.ID), record.HostEnd(e.ID)
	return []datapath.FastPath{{Tunnel: name, Link: link, Own: SourceAddrs(n, e)}, {Tunnel: name, Link: link, MAC: e.MAC}}
}
