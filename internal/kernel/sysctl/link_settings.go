package sysctl

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
)

// setting is one sysctl of a link. An IPv6 setting that is not needed may be missing: on a kernel
// without IPv6, or if the link's MTU is below 1280.
type setting struct {
	name, value string
	needed      bool
}

// Bridge sets the sysctls that one of weft's bridges needs before it gets addresses.
func (s *Settings) Bridge(b datapath.Bridge, d *datapath.Done) error {
	var want []setting
	has4, has6 := bothFamilies(b.Addrs)
	if has4 {
		// Published ports are translated for 127.0.0.1 too. Their packets leave through the
		// bridge with that source until they are masqueraded.
		want = append(want, setting{name: "ipv4/route_localnet", value: "1"})
	}
	switch {
	case len(b.Addrs) == 0:
		want = append(want, switchOnly...)
	case b.NoSnooping: // remote containers send ARP requests too, so reply only for the bridge's own addresses
		want = append(want, setting{name: "ipv4/arp_ignore", value: "1"})
	}
	return s.link("bridge", b.Name, append(want, quiet6(has6)...), d)
}

// switchOnly has the settings of bridges on which the host does not communicate. IPv6 stays on: without it, the kernel
// rejects the neighbor entries from which the bridge replies for other hosts' containers. But the bridge gets no
// link-local address (addr_gen_mode none), and does not reply to ARP for addresses that the host has on other links.
var switchOnly = []setting{
	{name: "ipv6/addr_gen_mode", value: "1"},
	{name: "ipv6/disable_ipv6", value: "0"}, // some hosts turn off IPv6 by default
	{name: "ipv4/arp_ignore", value: "8"},
}

// VXLAN keeps the device from sending packets of its own: with a link-local address, it would probe
// for duplicates and for routers through the tunnel.
func (s *Settings) VXLAN(v datapath.VXLAN, d *datapath.Done) error {
	return s.link("vxlan", v.Name, []setting{{name: "ipv6/disable_ipv6", value: "1"}}, d)
}

// EncryptedLink enables IPv6 on a WireGuard device or XFRM interface, because some hosts disable it by default.
func (s *Settings) EncryptedLink(kind, name string, d *datapath.Done) error {
	return s.link(kind, name, []setting{{name: "ipv6/disable_ipv6", value: "0", needed: true}}, d)
}

// Child sets the sysctls of the host sub-interface. That link receives the LAN's ARP requests too, and must not reply
// to them for the host: it replies only for its own addresses (arp_ignore), and only to devices to which one of weft's
// routes leads (arp_filter).
func (s *Settings) Child(c datapath.Child, d *datapath.Done) error {
	_, has6 := bothFamilies(c.Addrs)
	want := []setting{{name: "ipv4/arp_ignore", value: "1"}, {name: "ipv4/arp_filter", value: "1"}, {name: "ipv4/route_localnet", value: "1"}}
	if !has6 {
		want = append(want, setting{name: "ipv6/disable_ipv6", value: "1"})
	}
	return s.link(c.Kind, c.Name, append(want, quiet6(has6)...), d)
}

// PortsOnly lets replies pass the reverse path filter of a host sub-interface whose routes only tagged packets find.
// With src_valid_mark, they pass even if udev or the administrator sets rp_filter again. The loose mode is for replies
// without a tag: those to another such container.
func (s *Settings) PortsOnly(kind, name string, d *datapath.Done) error {
	return s.link(kind, name, []setting{{name: "ipv4/src_valid_mark", value: "1"}, {name: "ipv4/rp_filter", value: "2"}}, d)
}

// OVSPort keeps the host from receiving on a port of Open vSwitch: the userspace data path only copies its frames.
// The originals would reach the host from any VLAN.
func (s *Settings) OVSPort(v datapath.Veth, d *datapath.Done) error {
	return s.SendOnly("veth", v.Name, d)
}

// SendOnly keeps the host from receiving on a link without an address, which with rp_filter accepts no IPv4 source.
// Linux resets these settings when the link moves to another namespace.
func (s *Settings) SendOnly(kind, name string, d *datapath.Done) error {
	want := []setting{{name: "ipv4/rp_filter", value: "1"}, {name: "ipv4/arp_ignore", value: "8"}, {name: "ipv6/disable_ipv6", value: "1"}}
	return s.link(kind, name, want, d)
}

func bothFamilies(list []netip.Prefix) (has4, has6 bool) {
	for _, a := range list {
		has4 = has4 || a.Addr().Is4()
		has6 = has6 || a.Addr().Is6()
	}
	return has4, has6
}

// quiet6 returns the IPv6 settings of weft's links that face containers.
func quiet6(used bool) []setting {
	var want []setting
	if used {
		// On a host that turns off IPv6 by default, the kernel would reject the link's IPv6 addresses.
		want = append(want, setting{name: "ipv6/disable_ipv6", value: "0", needed: true})
		// Turn off duplicate address detection. The link-local address appears with the bridge's first port. During the
		// detection, up to two seconds, the kernel resolves no neighbor for forwarded packets (ndisc_send_ns), and no
		// one outside reaches the first container. No other device has the bridge's MAC address.
		// Upstream: Linux 6.1.195, 7.2.13: net/ipv6/ndisc.c, ndisc_send_ns.
		want = append(want, setting{name: "ipv6/accept_dad", value: "0", needed: true})
	}
	// A container must not become the host's router by sending router advertisements.
	return append(want, setting{name: "ipv6/accept_ra", value: "0"})
}

// link sets a link's settings, named family/setting.
func (s *Settings) link(kind, name string, want []setting, d *datapath.Done) error {
	for _, w := range want {
		family, key, _ := strings.Cut(w.name, "/")
		changed, err := s.Set(filepath.Join("net", family, "conf", name, key), w.value)
		if errors.Is(err, fs.ErrNotExist) && family == "ipv6" && !w.needed {
			continue
		}
		if err != nil {
			return fmt.Errorf("%s %s: %w", kind, name, err)
		}
		if changed {
			d.Say("%s %s: %s=%s", kind, name, key, w.value)
		}
	}
	return nil
}

// Strict reports whether reverse path filtering is strict on a link.
func (s *Settings) Strict(link string) (bool, error) {
	v, err := s.effective(link, "rp_filter")
	return v == "1", err
}

// ARPNeedsSubnet reports whether a link replies to an ARP request only if the sender is in the subnet of the requested
// address. It then never replies for a /32.
func (s *Settings) ARPNeedsSubnet(link string) (bool, error) {
	v, err := s.effective(link, "arp_ignore")
	return v == "2", err
}

// effective returns an IPv4 setting for which the kernel uses the higher of the link's value and that of "all".
func (s *Settings) effective(link, key string) (string, error) {
	high := "0"
	for _, name := range []string{"all", link} {
		v, err := s.get("net/ipv4/conf/" + name + "/" + key)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return "", err
		}
		high = max(high, v)
	}
	return high, nil
}
