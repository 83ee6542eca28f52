package create

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/plugin"
)

// network holds the arguments of `docker network create`.
type network struct {
	name          string
	options, ipam map[string]string
	subnets       []netip.Prefix
	gateway       netip.Addr
	addresses     netipx.IPRange // addresses is the range for containers, or zero.
	ipv6          bool
	internal      bool
	placeholders  netip.Prefix // placeholders is the IPv6 subnet of a planned LAN network, or zero.
}

func (n network) clone() network {
	n.options = maps.Clone(n.options)
	n.ipam = maps.Clone(n.ipam)
	return n
}

// hasAddressSource reports whether an IPAM option says where addresses come from.
func (n network) hasAddressSource() bool {
	return cmp.Or(n.ipam["dhcp"], n.ipam["range"], n.ipam["server"]) != ""
}

// dockerArgs returns the arguments for Docker's client.
func (n network) dockerArgs(driver string) []string {
	args := []string{"network", "create", "-d", driver, "--ipam-driver", driver}
	// Without the flag, the client of Docker 20.10 sends "no IPv6", which overrides the option.
	ipv6ByOption, _ := strconv.ParseBool(n.options[plugin.OptionEnableIPv6])
	if n.ipv6 || ipv6ByOption || slices.ContainsFunc(n.subnets, func(p netip.Prefix) bool { return p.Addr().Is6() }) {
		args = append(args, "--ipv6")
	}
	args = append(args, n.sharedFlags()...)
	if n.placeholders.IsValid() {
		args = append(args, "--subnet", n.placeholders.String())
	}
	if n.addresses.IsValid() {
		args = append(args, "--ipam-opt", "range="+n.addresses.String())
	}
	return append(args, n.name)
}

// sharedFlags returns the flags that Docker's command and weft's spell alike.
func (n network) sharedFlags() (args []string) {
	if n.internal {
		args = append(args, "--internal")
	}
	for _, key := range sortedKeys(n.options) {
		args = append(args, "-o", key+"="+n.options[key])
	}
	for _, subnet := range n.subnets {
		args = append(args, "--subnet", subnet.String())
	}
	if n.gateway.IsValid() {
		args = append(args, "--gateway", n.gateway.String())
	}
	for _, key := range sortedKeys(n.ipam) {
		args = append(args, "--ipam-opt", key+"="+n.ipam[key])
	}
	return args
}

// checkGateway rejects a gateway outside the first subnet.
func (n network) checkGateway() error {
	if n.gateway.IsValid() && !n.subnets[0].Contains(n.gateway) {
		return argumentErrorf("--gateway %s: outside the subnet %s; choose an address in it", n.gateway, n.subnets[0])
	}
	return nil
}

// networkOf returns the arguments with which a network of the engine was created.
func networkOf(e engine.Network) network {
	n := network{name: e.Name, options: e.Options, ipam: e.IPAM.Options, ipv6: e.EnableIPv6, internal: e.Internal}
	n.addresses, _ = parseRange(n.ipam["range"]) // A list by host equals no --range.
	for _, config := range e.IPAM.Config {
		subnet, err := parseSubnet(config.Subnet)
		if err != nil || subnet.Bits() == 0 { // 0.0.0.0/0 stands for a subnet that only the plugin knows.
			continue
		}
		n.subnets = append(n.subnets, subnet)
		n.gateway, _ = netip.ParseAddr(config.Gateway) // The gateway may be empty.
		if addresses, err := parseRange(config.IPRange); err == nil {
			n.addresses = addresses
		}
	}
	return n
}

// difference describes what an existing network lacks of the request, or returns "".
func (r Request) difference(n network) string {
	mode := cmp.Or(input.Keyword(n.options["mode"]), "bridge")
	onLAN := mode == "macvlan" || mode == "ipvlan"
	if r.lan != onLAN || r.overlay != (mode == "overlay") || mode == "routed" {
		return "with mode=" + mode
	}
	for _, key := range sortedKeys(r.given.options) {
		// The plugin's setting ENCRYPT leaves no option, so confirmOverlay compares the encryption.
		if key != "encrypted" && !sameValue(r.given.options[key], n.options[key]) {
			return fmt.Sprintf("without -o %s=%s", key, r.given.options[key])
		}
	}
	for _, key := range sortedKeys(r.given.ipam) {
		if !sameValue(r.given.ipam[key], n.ipam[key]) {
			return fmt.Sprintf("without --ipam-opt %s=%s", key, r.given.ipam[key])
		}
	}
	switch given := r.given; {
	case len(given.subnets) > 0 && !slices.Contains(n.subnets, given.subnets[0]):
		return "without the subnet " + given.subnets[0].String()
	case given.gateway.IsValid() && given.gateway != n.gateway:
		return "without the gateway " + given.gateway.String()
	case given.addresses.IsValid() && given.addresses != n.addresses:
		return "without the range " + given.addresses.String()
	case given.ipv6 && !n.ipv6:
		return "without IPv6"
	case given.internal && !n.internal:
		return "without --internal"
	case !given.internal && n.internal:
		return "with --internal"
	case r.leases() && n.ipam["dhcp"] == "":
		return "without DHCP"
	}
	return ""
}

func sameValue(a, b string) bool {
	first, isBool := input.Bool(a)
	second, alsoBool := input.Bool(b)
	return a == b || isBool && alsoBool && first == second
}
