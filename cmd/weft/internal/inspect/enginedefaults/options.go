package enginedefaults

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/ipam/options"
)

// Option is a default that Docker gives the networks of a built-in driver.
type Option struct {
	Key, Value string
	// Conflict says why a bridge network cannot have the option, or is nil.
	Conflict error
}

func (o Option) String() string { return o.Key + "=" + o.Value }

// Restricts reports whether a network is more open without an option that [Missing] has returned.
func (o Option) Restricts() bool {
	if o.Key == plugin.OptionGateway4 || o.Key == plugin.OptionGateway6 {
		return o.Value != string(record.GatewayUnprotected)
	}
	restricting := []string{plugin.OptionICC, plugin.OptionMasquerade, plugin.OptionHostBinding, plugin.OptionInhibitIPv4, record.OptionEncrypted}
	return slices.Contains(restricting, o.Key)
}

// Missing returns the defaults of a built-in driver that would change a network of weft's mode of that name. As in
// Docker, the network's own options win.
func Missing(c engine.Config, driver string, n engine.Settings) (list []Option) {
	defaults := c.NetworkOptions[driver]
	n = withDefaultEgress(c, n)
	accepted := map[string]any{}
	for key, value := range n.Options {
		accepted[key] = value
	}
	for _, key := range slices.Sorted(maps.Keys(defaults)) {
		o := Option{Key: key, Value: defaults[key]}
		ignoredByDocker := driver == record.ModeBridge && !strings.HasPrefix(key, plugin.OptionPrefix)
		if ignoredByDocker || !o.changes(n) {
			continue
		}
		if driver == record.ModeBridge {
			o.Conflict = o.conflict(n, accepted)
		}
		if o.Conflict == nil {
			accepted[key] = o.Value
		}
		list = append(list, o)
	}
	return list
}

func (o Option) changes(n engine.Settings) bool {
	if _, given := n.Options[o.Key]; given {
		return false
	}
	on, _ := strconv.ParseBool(o.Value) // Only the cases of booleans use it.
	hasEgress := !n.Internal && egressOf(n) != record.EgressNone
	ownBridge := n.Options["bridge"] == "" // An existing bridge has the MTU and the IP families of its LAN.
	switch o.Key {
	case record.OptionBridgeName: // Only one network can have the name.
		return false
	case plugin.OptionMTU:
		return ownBridge && n.Options["mtu"] == ""
	case plugin.OptionEnableIPv4:
		return !on && ownBridge && (n.EnableIPv4 == nil || *n.EnableIPv4)
	case plugin.OptionEnableIPv6:
		return on && ownBridge && !n.EnableIPv6
	case plugin.OptionICC:
		return !on && input.Keyword(n.Options["policy"]) != "closed"
	case plugin.OptionInhibitIPv4:
		return on
	case plugin.OptionMasquerade:
		viaContainer := strings.Contains(n.Options["egress"], ":")
		return !on && hasEgress && ownBridge && !viaContainer
	case plugin.OptionHostBinding:
		return o.Value != "0.0.0.0" && hasEgress
	case plugin.OptionGateway4, plugin.OptionGateway6:
		return o.Value == string(record.GatewayIsolated) || o.Value != string(record.GatewayNAT) && hasEgress
	}
	return true
}

func egressOf(n engine.Settings) record.Egress {
	return record.Egress(input.Keyword(n.Options["egress"]))
}

// withDefaultEgress adds egress=engine where the plugin chooses it: for a tenant, and under rootless Docker.
func withDefaultEgress(c engine.Config, n engine.Settings) engine.Settings {
	byEngine := c.Rootless || n.IPAM.Options[options.Tenant] != ""
	if !byEngine || n.Internal || egressOf(n) != "" {
		return n
	}
	return WithOption(n, "egress", string(record.EgressEngine))
}

// WithOption returns a copy of a network's settings in which an option has the value.
func WithOption(n engine.Settings, key, value string) engine.Settings {
	all := map[string]string{}
	maps.Copy(all, n.Options)
	all[key] = value
	n.Options = all
	return n
}

// HostBinding returns the address to which Docker's bridges limit published ports by default, or "".
func HostBinding(c engine.Config) string {
	if addr := c.NetworkOptions[record.ModeBridge][plugin.OptionHostBinding]; addr != "0.0.0.0" {
		return addr
	}
	return ""
}

// IsolatesContainers reports whether Docker's bridges have enable_icc=false by default.
func IsolatesContainers(c engine.Config) bool {
	on, err := strconv.ParseBool(c.NetworkOptions[record.ModeBridge][plugin.OptionICC])
	return err == nil && !on
}

// conflict returns the error that the option adds to a bridge network with other options.
func (o Option) conflict(n engine.Settings, others map[string]any) error {
	if o.Key == plugin.OptionMasquerade && egressOf(n) == record.EgressEngine {
		return errors.New("with egress=engine, Docker masquerades all the same; use egress=driver")
	}
	all := maps.Clone(others)
	all[o.Key] = o.Value
	without, with := checkBridge(n, others), checkBridge(n, all)
	// Some options, such as routes, are valid only with the subnets, which are not known here.
	if without != nil && with != nil && without.Error() == with.Error() {
		with = nil
	}
	return with
}

func checkBridge(n engine.Settings, generic map[string]any) error {
	raw := map[string]any{plugin.OptionGeneric: generic, plugin.OptionInternal: n.Internal}
	parsed, err := record.ParseNetworkOptions(raw, []string{record.ModeBridge}, record.ModeBridge)
	if err != nil {
		return err
	}
	if n.IPAM.Options[options.Tenant] != "" {
		if err := mode.ForTenant(mode.Bridge{}, &parsed); err != nil {
			return err
		}
	}
	return mode.Bridge{}.Validate(&parsed)
}
