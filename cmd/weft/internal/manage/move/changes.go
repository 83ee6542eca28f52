package move

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/handover"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/slaac"
)

// Changes are the settings that the user has typed.
type Changes struct {
	Options map[string]string `json:",omitempty"` // The value "" removes an option.
	IPv6    *bool             `json:",omitempty"`
}

var mtuOptions = []string{"mtu", plugin.OptionMTU}

// IsZero reports whether the user has typed no change.
func (c Changes) IsZero() bool { return len(c.Options) == 0 && c.IPv6 == nil }

func (c Changes) keys() []string { return slices.Sorted(maps.Keys(c.Options)) }

func (c Changes) hasAny(options ...string) bool {
	return slices.ContainsFunc(c.keys(), func(key string) bool { return slices.Contains(options, key) })
}

// mayClosePorts reports whether one of the options can close published ports on purpose.
func (c Changes) mayClosePorts() bool {
	return slices.ContainsFunc(optionspec.NetworkOptions, func(o optionspec.NetworkOption) bool { return o.ClosesPorts && c.hasAny(o.Name) })
}

// differingFrom returns the options that get another value than a network has.
func (c Changes) differingFrom(n network) []string {
	return slices.DeleteFunc(c.keys(), func(key string) bool { return sameValue(c.Options[key], n.Options[key]) })
}

// args returns the changes as flags.
func (c Changes) args() (args []string) {
	for _, key := range c.keys() {
		args = append(args, "-o", key+"="+c.Options[key])
	}
	if c.IPv6 != nil {
		args = append(args, "--ipv6="+strconv.FormatBool(*c.IPv6))
	}
	return args
}

// check refuses what creating the network again on this host cannot change.
func (c Changes) check(n network) error {
	const onAllHosts = "all hosts of the network must agree on it; remove the network on all of them, and create it again"
	mode := n.compared().Mode()
	for _, key := range c.keys() {
		o, _ := optionspec.FindNetworkOption(key)
		switch {
		case o.Update == optionspec.ByPolicySet && onLAN(n.compared()):
			return fmt.Errorf("-o %s: mode %s has no policy, because frames between its containers do not pass the host's firewall; "+
				"for a policy, use a bridge network", key, mode)
		case o.Update == optionspec.ByPolicySet:
			return fmt.Errorf("-o %s: the policy of a weft network changes without a restart; write it to a file, and type: %s FILE",
				key, steps.Line("weft policy set", n.Name))
		case o.Update == optionspec.Fixed:
			return fmt.Errorf("-o %s: cannot change, because the containers keep their addresses; remove the network, and create it again", key)
		case o.Update == optionspec.ByIPv6Flag:
			return fmt.Errorf("-o %s: use `weft network update` with --ipv6 or --ipv6=false", key)
		case o.SharedIn(mode):
			return fmt.Errorf("-o %s: %s", key, onAllHosts)
		case c.Options[key] == "":
			if err := record.CheckOptionName(mode, key); err != nil {
				return err
			}
		}
	}
	if c.changesIPv6(n) && !slices.Contains(movableDrivers, mode) {
		return fmt.Errorf("--ipv6: %s", onAllHosts)
	}
	return nil
}

// checkIPAMOptions refuses the options of the IPAM driver, which no update can change.
func (c Changes) checkIPAMOptions() error {
	for _, key := range c.keys() {
		if optionspec.IPAM.Find(key) != "" && optionspec.Network.Find(key) == "" {
			return fmt.Errorf("-o %s: is an --ipam-opt, which cannot change, because the containers keep their addresses; "+
				"remove the network, and create it again", key)
		}
	}
	return nil
}

// checkMode refuses to set an option that only other modes have. The plugin would advise changing the mode, which no
// update can do.
func (c Changes) checkMode(n network) error {
	mode := n.compared().Mode()
	for _, key := range c.keys() {
		o, known := optionspec.FindNetworkOption(key)
		if !known || o.Hidden || o.Modes.Has(mode) || c.Options[key] == "" {
			continue
		}
		reason, _, _ := strings.Cut(o.InOtherModes, "; ")
		if reason == "" {
			reason = "belongs to mode " + strings.Join(o.Modes, ", ")
		}
		return fmt.Errorf("-o %s: %s, and the mode %s of network %s cannot change; remove the network, and create it again",
			key, reason, mode, n.Name)
	}
	return nil
}

func (c Changes) changesIPv6(n network) bool { return c.IPv6 != nil && *c.IPv6 != n.EnableIPv6 }

// apply returns the successor of one of weft's networks.
func (c Changes) apply(n network) network {
	n = n.successor()
	if c.hasAny(mtuOptions...) {
		maps.DeleteFunc(n.Options, func(key, _ string) bool { return slices.Contains(mtuOptions, key) })
	}
	if egress := input.Keyword(c.Options["egress"]); egress == "engine" || egress == "none" {
		delete(n.Options, record.OptionMasqueradeBridges)     // A move adds this option.
		if n.Options[plugin.OptionHostBinding] == "0.0.0.0" { // An update adds this one, if HOST_BINDING is set.
			delete(n.Options, plugin.OptionHostBinding)
		}
	}
	handover.SetOptions(n.Options, c.Options)
	if !c.changesIPv6(n) {
		return n
	}
	n.EnableIPv6 = *c.IPv6
	delete(n.Options, plugin.OptionEnableIPv6)
	isIPv6 := func(s engine.Subnet) bool { return hostrules.ParsePrefix(s.Subnet).Addr().Is6() }
	n.IPAM.Config = slices.DeleteFunc(slices.Clone(n.IPAM.Config), isIPv6)
	if n.EnableIPv6 && n.needsRouter() {
		n.IPAM.Config = append(n.IPAM.Config, engine.Subnet{Subnet: slaac.RandomSubnet().String()})
	}
	return n
}

// sameValue reports whether two values of an option are equal, or one is true or false and the other a spelling of it.
func sameValue(a, b string) bool {
	spells := func(text, word string) bool {
		value, ok := input.Bool(text)
		return ok && strconv.FormatBool(value) == word
	}
	return a == b || spells(a, b) || spells(b, a)
}

// describe returns a line for each change to a network.
func (c Changes) describe(from network) (lines []string) {
	for _, key := range c.keys() {
		switch old, now := from.Options[key], c.Options[key]; {
		case now == "":
			lines = append(lines, "Removes: "+key)
		case old == "" || sameValue(old, now):
			lines = append(lines, fmt.Sprintf("Sets: %s=%s", key, now))
		default:
			lines = append(lines, fmt.Sprintf("Sets: %s=%s instead of %s", key, now, old))
		}
	}
	if name := c.Options[record.OptionPolicyName]; name != "" {
		lines = append(lines, "The stored policy "+name+" replaces the present rules, which may open paths.")
	}
	switch {
	case !c.changesIPv6(from):
	case from.EnableIPv6:
		lines = append(lines, "Removes: IPv6, with its addresses")
	case from.needsRouter():
		lines = append(lines, "Adds: IPv6 addresses from the router's advertisements. Only its firewall keeps the internet from these.")
	default:
		lines = append(lines, "Adds: IPv6")
	}
	return lines
}

// checkOptions returns the error with which the plugin would refuse a network, as far as its definition tells.
func (n network) checkOptions() error {
	var subnets []record.Subnet
	for _, pool := range n.compared().Subnets() {
		subnet := record.Subnet{Pool: pool}
		if !onLAN(n.compared()) { // On a LAN, the first address may be the host's.
			subnet.Gateway = netip.PrefixFrom(pool.Addr().Next(), pool.Bits())
		}
		subnets = append(subnets, subnet)
	}
	if err := compare.CheckOptions(n.Options, n.Internal, subnets...); err != nil {
		return fmt.Errorf("network %s: %w", n.Name, err)
	}
	return nil
}
