package create

import (
	"cmp"
	"fmt"
	"os"

	"github.com/docker/go-plugins-helpers/ipam"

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
	raw := map[string]any{plugin.OptionGeneric: generic}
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

// checkBridgeSubnet rejects a new bridge in a subnet in which this host has an address.
func (c Command) checkBridgeSubnet(n network) error {
	given := input.Keyword(n.options["mode"])
	isNewBridge := (given == "" || given == "bridge") && n.options["bridge"] == ""
	if !isNewBridge || len(n.subnets) == 0 || n.ipam[options.Tenant] != "" {
		return nil
	}
	for _, link := range c.Host.Links {
		for _, a := range link.Addrs {
			if a.Overlaps(n.subnets[0]) && link.Name != n.options[record.OptionBridgeName] {
				return fmt.Errorf("--subnet %s: overlaps %s of interface %s; choose another, or leave it out", n.subnets[0], a.Masked(), link.Name)
			}
		}
	}
	return nil
}
