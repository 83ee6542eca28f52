package driver

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

const (
	routedIPv4 = `"com.docker.network.bridge.gateway_mode_ipv4":"routed"`
	routedIPv6 = `"com.docker.network.bridge.gateway_mode_ipv6":"routed"`
)

// directPorts returns the ports that the firewall opens to other machines at a container's own address.
func (r *rig) directPorts() (list []string) {
	for _, e := range r.kernel.ownedLocked().Elements {
		if e.Set == datapath.SetExposed || e.Set == datapath.SetTrusted {
			list = append(list, netip.AddrPortFrom(e.Net.Addr(), e.Port).String())
		}
	}
	slices.Sort(list)
	return list
}

func TestLoopbackPortIsClosedToOtherMachines(t *testing.T) {
	const (
		loopbackDefault = `"com.docker.network.bridge.host_binding_ipv4":"127.0.0.1"`
		trusted         = `"com.docker.network.bridge.trusted_host_interfaces":"eth0"`
	)
	for _, c := range []struct {
		name, options, hostIP string
		ipv6                  bool
		open                  []string
		warning               string
	}{
		{name: "IPv4", options: routedIPv4, hostIP: "127.0.0.1", warning: "publish 127.0.0.1:8080:80/tcp: opens nothing"},
		{name: "another loopback address", options: routedIPv4, hostIP: "127.0.0.53", warning: "on this host, use 10.1.0.2:80"},
		{name: "mapped IPv4", options: routedIPv4, hostIP: "::ffff:127.0.0.1", warning: "opens nothing"},
		{name: "IPv6", options: routedIPv6, hostIP: "::1", ipv6: true, warning: "on this host, use [fd00:1::2]:80"},
		{name: "IPv6 to IPv4", options: routedIPv4, hostIP: "::1", warning: "on this host, use 10.1.0.2:80"},
		{name: "mode routed", options: `"mode":"routed"`, hostIP: "127.0.0.1", warning: "opens nothing"},
		{name: "the network's default", options: routedIPv4 + "," + loopbackDefault, warning: "publish 127.0.0.1:8080:80/tcp: opens nothing"},
		{name: "all addresses despite the default", options: routedIPv4 + "," + loopbackDefault, hostIP: "0.0.0.0", open: []string{"10.1.0.2:80"}},
		{name: "the other family is routed", options: routedIPv6, hostIP: "127.0.0.1", ipv6: true},
		{name: "trusted interface", options: trusted, hostIP: "127.0.0.1"},
		{name: "trusted interface, IPv6", options: trusted, hostIP: "::1", ipv6: true},
		{name: "trusted interface, all addresses", options: trusted, open: []string{"10.1.0.2:80"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			network, addr6 := createNetwork(net1, "10.1.0.0/24", "{"+c.options+"}"), ""
			if c.ipv6 {
				network, addr6 = createDual("{"+c.options+"}"), "fd00:1::2/64"
			}
			r.must("CreateNetwork", network)
			r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", addr6))
			port := binding(6, 80, c.hostIP, 8080, 8080)
			join := strings.Replace(program(net1, ep1, port), "{", `{"SandboxKey":"/var/run/docker/netns/web",`, 1)
			r.must("Join", join)
			if got := r.directPorts(); len(c.open) == 0 && len(got) > 0 {
				t.Errorf("Join opened %q", got)
			}
			for range 2 {
				r.must("ProgramExternalConnectivity", program(net1, ep1, port))
			}
			if got := r.directPorts(); !slices.Equal(got, c.open) {
				t.Errorf("open %q, want %q", got, c.open)
			}
			if c.warning == "" && r.warned("opens nothing") > 0 {
				t.Error("a port that works got a warning")
			}
			if c.warning != "" && r.warned(c.warning) != 1 {
				t.Errorf("%d warnings with %q, want 1", r.warned(c.warning), c.warning)
			}
		})
	}
}

func TestPublishCommandRefusesLoopbackOnRoutedNetwork(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", "{"+routedIPv4+"}"))
	r.startOn(net1, ep1, "10.1.0.2/24")
	_, err := r.d.AddPorts(t.Context(), webPorts("81 127.0.0.1:8080:80"))
	if err == nil || !strings.Contains(err.Error(), "publish 127.0.0.1:8080:80/tcp: opens nothing") {
		t.Errorf("error %v", err)
	}
	r.wantOpen()
}

func TestPublishCommandServesLoopbackBesideRoutedNetwork(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", "{"+routedIPv4+"}"))
	r.startOn(net1, ep1, "10.1.0.2/24")
	r.must("CreateEndpoint", createEndpoint(net2, ep2, "10.2.0.2/24", ""))
	r.must("Join", joinAlone(net2, ep2))
	r.mustAdd("127.0.0.1:8080:80")
	r.wantListening("tcp 127.0.0.1:8080 to 10.1.0.2:80")
	if got := r.directPorts(); len(got) > 0 {
		t.Errorf("open %q", got)
	}
}
