//go:build e2e

package harness

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// Internet4 is an address of a managed LAN's router that hosts reach only by their default route.
const Internet4 = "192.0.2.1"

// ManagedLAN is a LAN for hosts that configure themselves. Its client is the router, at Client4. It serves DHCP, router
// advertisements, and DNS with the name NAME.lan for each lease. All cards are named eth0.
type ManagedLAN struct {
	*LAN
	Router *Dnsmasq
	tree   string // the root file system of the hosts
	hosts  int
}

// NewManagedLAN creates the switch and the router. The first call on a machine builds the hosts' tree.
func NewManagedLAN(tb testing.TB) *ManagedLAN {
	tb.Helper()
	NeedPlugin(tb)
	tree, err := Output(exec.Command("../hack/managers.sh"))
	if err != nil {
		tb.Fatal(err)
	}
	l := &ManagedLAN{LAN: NewLANOf(tb, "eth0", Client4+"/24", Client6+"/64"), tree: strings.TrimSpace(tree)}
	l.Wire.Net(tb, "ip", "link", "set", "sw0", "type", "bridge", "mcast_snooping", "0")
	l.Client.Net(tb, "ip", "addr", "add", Internet4+"/32", "dev", "lo")
	l.Client.Net(tb, "sysctl", "-qw", "net.ipv4.conf.all.arp_ignore=1", "net.ipv6.conf.all.forwarding=1")
	// A veth leaves UDP checksums unfinished, and some DHCP clients drop such replies.
	l.Client.Net(tb, "chroot", l.tree, "ethtool", "-K", l.Card, "tx", "off")
	l.Router = l.DHCP(tb, l.Card, Client4, "198.51.100.160", "198.51.100.191")
	l.Router.Stop()
	withDNS := slices.DeleteFunc(l.Router.Args, func(arg string) bool { return arg == "--port=0" })
	l.Router.Args = append(withDNS, "--no-resolv", "--no-hosts", "--domain=lan", "--local=/lan/", "--host-record=router.lan,"+Client4,
		"--dhcp-range=2001:db8:1::,ra-only")
	l.Router.Start(tb)
	return l
}
