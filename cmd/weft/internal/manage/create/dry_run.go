package create

import (
	"cmp"
	"net/netip"
	"os"

	"github.com/docker/go-plugins-helpers/ipam"

	"github.com/weftnet/weft/driver/conflict"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// checkOptions parses the options as the plugin does.
func (n network) checkOptions() error {
	generic := map[string]any{}
	for key, value := range n.options {
		generic[key] = value
	}
	raw := map[string]any{plugin.OptionGeneric: generic, plugin.OptionInternal: n.internal}
	modes := []string{"bridge", "ipvlan", "macvlan", "overlay"}
	parsed, err := record.ParseNetworkOptions(record.RespellOptions(raw), modes, "bridge")
	if err != nil {
		return err
	}
	parsed.Tenant = n.ipam[options.Tenant]
	if err := cmp.Or(record.CheckNewOptions(raw), mode.CheckEngineEgress(parsed)); err != nil {
		return err
	}
	request := ipam.RequestPoolRequest{AddressSpace: space.Local, Options: n.ipam}
	if len(n.subnets) > 0 {
		request.Pool = n.subnets[0].String()
	}
	host, _ := os.Hostname() // Only options with a value for each host need it.
	_, err = options.ParseRequest(request, host)
	return err
}

// checkBridgeSubnet rejects a new bridge whose subnet would cut this host off from one of its links.
func (c Command) checkBridgeSubnet(n network) error {
	given := input.Keyword(n.options["mode"])
	isNewBridge := (given == "" || given == "bridge") && n.options["bridge"] == ""
	if !isNewBridge || len(n.subnets) == 0 || n.ipam[options.Tenant] != "" {
		return nil
	}
	pool := n.subnets[0]
	subnet := record.Subnet{Pool: pool, Gateway: netip.PrefixFrom(cmp.Or(n.gateway, pool.Addr().Next()), pool.Bits())}
	for _, link := range c.Host.Links {
		if link.Name == n.options[record.OptionBridgeName] {
			continue
		}
		hostLink := conflict.HostLink{Name: link.Name, Kind: link.Kind, Addrs: link.Addrs}
		for _, gateway := range c.Host.Gateways {
			if gateway.Link == link.Name {
				hostLink.Routers = append(hostLink.Routers, gateway.Router)
			}
		}
		if err := conflict.WithHost(subnet, hostLink); err != nil {
			return err
		}
	}
	return nil
}
