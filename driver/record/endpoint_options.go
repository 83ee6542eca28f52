package record

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/internal/plugin"
)

// engineKeys is the prefix of the engine's own endpoint options. Options without the prefix come from the user.
const engineKeys = "com.docker.network."

// endpointKeys has the options that engines send or document for an endpoint. A key that resembles none of them is
// assumed to come from a newer engine.
var endpointKeys = []string{
	plugin.OptionIfName, plugin.OptionMACAddress, plugin.OptionEndpointName, plugin.OptionExposedPorts, plugin.OptionPortMap,
	optionSysctls, OptionNoProxy6To4,
}

// dhcpOptionNames are the endpoint options for the DHCP server. The IPAM parses their values.
var dhcpOptionNames = optionspec.EndpointDHCPNames()

// endpointParsers has the parser for the value of each of optionspec.EndpointOptions. The engine's command line writes
// names and values in lower case.
var endpointParsers = map[string]func(*EndpointOptions, string) error{
	"affinity":          setAffinity,
	"group":             setParsed(func(o *EndpointOptions) *[]string { return &o.Groups }, policy.ParseGroups),
	"ip":                setOwnAddress,
	"vip":               setSharedAddress,
	"rate_in":           endpointRateOption(setRateIn),
	"rate_out":          endpointRateOption(setRateOut),
	"burst":             endpointRateOption(setBurst),
	"dscp":              endpointRateOption(setDSCP),
	"priority":          endpointRateOption(setPriority),
	"allowed_addresses": setAllowed,
	"antispoof":         setEndpointAntispoof,
	"vlan":              func(o *EndpointOptions, v string) error { return setVLAN(&o.VLAN, v) },
	"mac":               setParsed(func(o *EndpointOptions) *datapath.MAC { return &o.MAC }, ParseMAC),
}

// EndpointOptions are a user's --driver-opt for one endpoint.
type EndpointOptions struct {
	IfName      string            // the interface's name
	DHCPOptions map[string]string // the options to send to the DHCP server
	Server      map[string]string // the options to send to the address server, without their prefix
	Service     Service
	Groups      []string // the container's groups in the network's policy
	Rates       Rates
	Sender      Sender
	VLAN        int
	MAC         datapath.MAC // the MAC address that the user set; zero if the engine or weft chooses it
	NoIPv6      bool         // whether a sysctl disables IPv6 on the interface
}

// ParseEndpointOptions parses the options of an endpoint on a network with the given mode.
func ParseEndpointOptions(mode string, raw map[string]any) (o EndpointOptions, err error) {
	for _, key := range slices.Sorted(maps.Keys(raw)) {
		if slices.Contains(dhcpOptionNames, key) {
			if o.DHCPOptions == nil {
				o.DHCPOptions = map[string]string{}
			}
			o.DHCPOptions[key] = fmt.Sprint(raw[key])
			continue
		}
		if strings.HasPrefix(key, ipamapi.OptionPrefix) {
			if err := ipamapi.AddOption(&o.Server, key, fmt.Sprint(raw[key])); err != nil {
				return o, fmt.Errorf("endpoint option %q: %w", Clip(key), err)
			}
			continue
		}
		if known, ok := optionspec.FindEndpointOption(key); ok {
			if !known.Modes.Has(mode) {
				if known.InOtherModes != "" {
					return o, fmt.Errorf("endpoint option %s %s", key, known.InOtherModes)
				}
				return o, fmt.Errorf("endpoint option %s belongs to mode %s, not to mode %s; remove it, or create the network with -o mode=%s",
					key, strings.Join(known.Modes, ", "), mode, known.Modes[0])
			}
			value := strings.TrimSpace(fmt.Sprint(raw[key]))
			if err := endpointParsers[key](&o, value); err != nil {
				return o, fmt.Errorf("endpoint option %s=%s: %w", key, Clip(value), explained(value, err))
			}
			continue
		}
		if last := key[strings.LastIndexByte(key, '.')+1:]; strings.ReplaceAll(last, "_", "-") == "gw-priority" {
			return o, fmt.Errorf("endpoint option %q is a flag; "+
				"from engine 28 on, use docker run --network name=NETWORK,gw-priority=%[2]s "+
				"or docker network connect --gw-priority %[2]s (Compose: gw_priority)",
				Clip(key), Clip(fmt.Sprint(raw[key])))
		}
		if key == "addresses" {
			return o, fmt.Errorf("endpoint option addresses: Docker gives a container one address of each IP family on a network; "+
				"let the container add others itself (--cap-add NET_ADMIN), and allow them with endpoint option allowed_addresses=%s",
				Clip(fmt.Sprint(raw[key])))
		}
		if !strings.HasPrefix(key, engineKeys) {
			return o, unknownEndpointOption(mode, key, fmt.Sprint(raw[key]))
		}
		if near := input.Within(2, key, endpointKeys); near != "" {
			return o, fmt.Errorf("endpoint option %q is not known; did you mean %q?", Clip(key), near)
		}
	}
	if err := o.checkSender(); err != nil {
		return o, err
	}
	sysctls, _ := raw[optionSysctls].(string)
	o.NoIPv6 = disablesIPv6(sysctls)
	v, ok := raw[plugin.OptionIfName]
	if !ok || v == "" {
		return o, nil
	}
	o.IfName, _ = v.(string)
	if err := checkLinkName(o.IfName, 15); err != nil {
		return o, fmt.Errorf("endpoint option %s: %w", plugin.OptionIfName, err)
	}
	return o, nil
}

func unknownEndpointOption(mode, key, value string) error {
	if advice := optionspec.Endpoint.Misplaced(key, value); advice != "" {
		return fmt.Errorf("endpoint option %s %s", key, advice)
	}
	own := []string{}
	for _, o := range optionspec.EndpointOptions {
		if o.Modes.Has(mode) {
			own = append(own, o.Name)
		}
	}
	slices.Sort(own)
	if near := input.Nearest(key, slices.Concat(dhcpOptionNames, own)); near != "" {
		return fmt.Errorf("endpoint option %q is not known; did you mean %q? docs/options.md lists all options", Clip(key), near)
	}
	has := "mode " + mode + " has " + strings.Join(own, ", ")
	return fmt.Errorf("endpoint option %q is not known; %s. Valid are %s for the interface's name, and for a DHCP server %s; "+
		"options of a network belong to docker network create -o",
		Clip(key), has, plugin.OptionIfName, strings.Join(dhcpOptionNames, ", "))
}

func setAffinity(o *EndpointOptions, v string) error {
	if input.Keyword(v) != "source" {
		return errors.New("write affinity=source, or leave it out")
	}
	o.Service.Affinity = true
	return nil
}

func setSharedAddress(o *EndpointOptions, v string) (err error) {
	o.Service.Shared, err = serviceAddress("vip", v)
	return err
}

// setOwnAddress reads an address, or a range for the tasks of a service.
func setOwnAddress(o *EndpointOptions, v string) (err error) {
	if !strings.Contains(v, "-") {
		o.Service.Own, err = serviceAddress("ip", v)
		return err
	}
	addresses, err := input.Range(v)
	if err != nil || !addresses.From().Is4() {
		return errors.New("write a range, for the tasks of a service, as ip=10.45.0.10-10.45.0.19")
	}
	o.Service.Own, o.Service.Last = addresses.From(), addresses.To()
	return nil
}

func serviceAddress(key, v string) (netip.Addr, error) {
	a, err := netip.ParseAddr(v)
	if err != nil || !a.Is4() {
		return netip.Addr{}, fmt.Errorf("write an IPv4 address of the network, as %s=10.45.0.10", key)
	}
	return a, nil
}

// OptionNoProxy6To4 is set if another endpoint has the container's IPv6 default route, and therefore the host's IPv6
// ports. Engine 28 sends the option to that endpoint too, but engine 29 does not.
//
// Upstream: Docker 29.6.0 (not 28.5.2): daemon/libnetwork/drivers/remote/driver.go, ProgramExternalConnectivity.
const OptionNoProxy6To4 = "com.docker.network.driver.private.no_proxy_6to4"
