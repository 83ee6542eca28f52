package driver

import (
	"strings"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// harden sets sysctls, given as FAMILY.KEY=VALUE, for "all" and "default".
func harden(ns *netnstest.NS, settings string) {
	args := []string{"-qw"}
	for setting := range strings.FieldsSeq(settings) {
		family, assignment, _ := strings.Cut(setting, ".")
		args = append(args, "net."+family+".conf.all."+assignment, "net."+family+".conf.default."+assignment)
	}
	ns.Exec("sysctl", args...)
}

func TestHostAccessWorksWithHardenedSysctls(t *testing.T) {
	tiertest.OnlyAll(t, "builds a LAN for each set of sysctls")
	for name, settings := range map[string]string{
		"arp_ignore=1": "ipv4.arp_ignore=1 ipv4.arp_announce=1",
		"arp_ignore=2": "ipv4.arp_ignore=2",
		"arp_ignore=3": "ipv4.arp_ignore=3",
		"arp_announce": "ipv4.arp_announce=2",
		"arp_filter":   "ipv4.arp_filter=1",
		"rp_filter=1":  "ipv4.rp_filter=1",
		"rp_filter=2":  "ipv4.rp_filter=2",
		"disable_ipv6": "ipv6.disable_ipv6=1",
		"accept_ra":    "ipv6.accept_ra=0 ipv6.autoconf=0 ipv6.router_solicitations=0 ipv6.max_addresses=1",
		"ipvlan":       "ipv4.arp_ignore=2 ipv4.arp_announce=2 ipv4.arp_filter=1 ipv4.rp_filter=2",
		"together": `ipv4.arp_ignore=2 ipv4.arp_announce=2 ipv4.arp_filter=1 ipv4.rp_filter=1 ipv4.src_valid_mark=1
			ipv4.drop_gratuitous_arp=1 ipv4.shared_media=0 ipv4.accept_redirects=0 ipv4.send_redirects=0 ipv4.accept_source_route=0
			ipv4.drop_unicast_in_l2_multicast=1 ipv6.accept_ra=0 ipv6.accept_redirects=0 ipv6.use_tempaddr=2 ipv6.drop_unsolicited_na=1`,
	} {
		t.Run(name, func(t *testing.T) {
			kind := "macvlan"
			if name == "ipvlan" {
				kind = name
				netnstest.Needs(t, kind)
			}
			h := newChangingHost(t, kind)
			h.change(addHostAddresses)
			bridged := h.behindBridge(t, "docker0", "8")
			harden(h.ns, settings)
			const read = "cd /proc/sys/net; grep -r . ipv4/conf/all ipv4/conf/default ipv4/conf/lan0; cat ipv6/conf/all/disable_ipv6"
			before := h.sh(read)
			box, _ := h.run(t, net1, ep1, "20")
			harden(box, settings) // A container inherits the host's IPv4 settings.
			listenAt80(t, box)
			paths := []connection{
				{box, "10.9.0.10:22"}, {box, "10.8.0.1:22"}, {h.ns, "10.9.0.20:80"}, {bridged, "10.9.0.20:80"},
				{h.router, "10.9.0.20:80"}, {h.router, "10.9.0.10:22"},
			}
			if name != "disable_ipv6" {
				paths = append(paths, connection{box, "[fd00:9::10]:22"}, connection{h.ns, "[fd00:9::20]:80"}, connection{bridged, "[fd00:9::20]:80"})
			}
			wantReached(t, "hardened", true, paths...)
			if known := h.router.Exec("ip", "neigh", "show", "10.9.0.10"); !strings.Contains(known, "02:00:00:00:00:10") {
				t.Errorf("the LAN has learned another MAC address than the card's: %s", known)
			}
			h.idle("traffic")
			if after := h.sh(read); after != before {
				t.Errorf("the host's sysctls were\n%s\nand are\n%s", before, after)
			}
		})
	}
}

// A VPN client may set arp_ignore=2 only while it is connected.
func TestARPProxyFollowsARPIgnore(t *testing.T) {
	h := newChangingHost(t, "macvlan")
	_, err := h.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{
		NetworkID: net2, IPv4Data: []*wire.IPAMData{{Pool: "10.9.0.0/24"}}, IPv6Data: []*wire.IPAMData{{Pool: "fd00:9::/64"}},
		Options: map[string]any{plugin.OptionGeneric: map[string]any{
			"mode": "macvlan", "parent": "lan0", "probe": "false", "host_access": "true", "host_address": "10.9.0.7",
		}},
	})
	h.ok("CreateNetwork", err)
	h.change(addHostAddresses)
	h.sh("ip addr flush dev docker0")
	box, remove := h.run(t, net2, ep1, "20")
	wantProxy := func(when string, want bool) {
		t.Helper()
		if sockets := h.sh("ss -H --packet"); strings.Contains(sockets, record.OwnLink(net2)) != want {
			t.Errorf("%s: want a proxy: %t, have the sockets %q", when, want, sockets)
		}
	}
	for _, value := range []string{"2", "0", "2"} {
		h.sh("sysctl -qw net.ipv4.conf.all.arp_ignore=" + value)
		h.idle(value)
		wantProxy(value, value == "2")
		box.Exec("ip", "neigh", "flush", "all")
		wantReached(t, value, true, connection{box, "10.9.0.10:22"}, connection{box, "10.9.0.7:22"})
	}
	wantReached(t, "from the LAN", false, connection{h.router, "10.9.0.7:22"})
	h.restart()
	wantProxy("restarted", true)
	remove()
	wantProxy("without containers", false)
}

// publish80 publishes port 80 of the endpoint ep1 at port 8080.
func (h changingHost) publish80(network string) {
	h.t.Helper()
	_, err := h.d.handleProgram(h.t.Context(), plugin.ProgramExternalRequest{NetworkID: network, EndpointID: ep1})
	h.ok("ProgramExternalConnectivity", err)
	_, err = h.d.AddPorts(h.t.Context(), publish.Request{
		Container: "web", Ports: []string{"8080:80"}, Endpoints: []publish.Place{{Network: network, Endpoint: ep1}},
	})
	if err != nil {
		h.t.Fatal(err)
	}
}

func TestPublishedPortOfLANContainerWorksWithARPIgnore(t *testing.T) {
	h := newChangingHost(t, "macvlan")
	h.change(addHostAddresses)
	harden(h.ns, "ipv4.arp_ignore=2")
	h.network(net2, "macvlan", "false")
	box, _ := h.run(t, net2, ep1, "20")
	listenAt80(t, box)
	h.publish80(net2)
	box.Exec("ip", "route", "add", h.d.networks[net2].rec.Hop4.String(), "dev", "eth0") // as weft publish does
	wantReached(t, "published", true, connection{h.router, "10.9.0.10:8080"})
	wantReached(t, "without host_access", false, connection{box, "10.9.0.10:22"}, connection{box, "10.8.0.1:22"})
	h.idle("publish")
}

func TestRoutedContainerReachesGatewayWithARPIgnore(t *testing.T) {
	h := newRoutedHost(t)
	harden(h.host, "ipv4.arp_ignore=2")
	h.idle("arp_ignore")
	listenAt80(t, h.uplink)
	h.container.Exec("ip", "neigh", "flush", "all")
	wantReached(t, "through the gateway", true, connection{h.container, "10.8.0.50:80"})
}
