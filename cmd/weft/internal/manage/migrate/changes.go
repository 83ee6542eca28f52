package migrate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/plugin"
)

const opensPrefix = "Opens: "

// change is a difference between the project before and after the move.
type change struct {
	subject string // what differs; a prediction and a later observation of the same change share it
	text    string
	opens   bool // whether traffic may pass that did not before
}

// id identifies a change. Agreeing to a harmless one does not cover an opening of the same subject.
func (c change) id() string { return change{text: c.subject, opens: c.opens}.String() }

// String returns the line that the user reads.
func (c change) String() string {
	if c.opens {
		return opensPrefix + c.text
	}
	return "Changes: " + c.text
}

// Opens reports whether the move to weft may open something, so that a person has to agree. The way back is never
// refused, and neither is the end of a move that has stopped the project already.
func (p *Plan) Opens() bool {
	return !p.options.Undo && slices.ContainsFunc(p.changes, func(c change) bool { return c.opens })
}

// predictChanges records the project's present state, and names what will differ from it.
func (p *Plan) predictChanges(ctx context.Context) error {
	if p.resumed != nil {
		p.baseline = p.resumed.Baseline
		if p.baseline.Networks == nil {
			p.notef("Warning: the unfinished run did not record what was closed. Check the project's ports and your firewall rules afterwards.")
		}
		if p.newText == "" && !p.options.Undo { // The user has agreed to this move.
			return nil
		}
	}
	before, after := p.networksBefore(), p.networksAfter(p.added)
	if len(p.config.replacedKeys(before, after)) == 0 {
		return nil
	}
	p.baseline.Networks = before
	p.changes = p.ruleChanges(before, after)
	if len(p.config.movedKeys(before, after)) > 0 { // A repair is meant to bring routes and ports back.
		if err := p.predictDriverChanges(ctx, before, after); err != nil {
			return err
		}
	}
	for _, c := range p.changes {
		p.baseline.Announced = append(p.baseline.Announced, c.id())
		if !slices.Contains(p.notes, c.String()) { // Replicas have the same changes.
			p.notef("%s", c)
		}
	}
	p.noteSubnets(before, after)
	if p.options.EngineErr != nil {
		p.notef("Warning: Docker may have settings that were not compared: %v", p.options.EngineErr)
	}
	if p.firewall.unread != "" {
		p.notef("Warning: the firewall was not read: %s. A port that a rule closes by the project's addresses or bridges may open unnoticed.", p.firewall.unread)
	}
	return nil
}

// predictDriverChanges adds the changes that come with another driver.
func (p *Plan) predictDriverChanges(ctx context.Context, before, after networkSet) error {
	if p.baseline.Replicas == nil {
		p.baseline.Replicas = p.observe(ctx, p.containers, before)
	}
	names, err := p.interfaceChanges(ctx, before, after)
	if err != nil {
		return err
	}
	p.changes = slices.Concat(p.networkChanges(before, after), p.mtuChanges(ctx, before, after), names,
		p.predictPorts(before, after), p.changes, p.engineChanges(before, after))
	p.noteUnknownPorts(before, after)
	return nil
}

// replacedKeys returns the keys of the networks that have moved, or were created again with the same driver.
func (c config) replacedKeys(before, after networkSet) []string {
	moved := c.movedKeys(before, after)
	return slices.DeleteFunc(sortedKeys(c.Networks), func(key string) bool {
		old, now := before[c.networkName(key)], after[c.networkName(key)]
		recreated := old.ID != "" && now.Driver != "" && old.ID != now.ID
		return !recreated && !slices.Contains(moved, key)
	})
}

// movedKeys returns the keys of the networks whose driver differs.
func (c config) movedKeys(before, after networkSet) []string {
	return slices.DeleteFunc(sortedKeys(c.Networks), func(key string) bool {
		old, now := before[c.networkName(key)], after[c.networkName(key)]
		return old.Driver == "" || now.Driver == "" || old.Driver == now.Driver
	})
}

// networkChanges returns the changes that follow from the settings of the networks, predicted or real.
func (p *Plan) networkChanges(before, after networkSet) (list []change) {
	for _, key := range p.config.movedKeys(before, after) {
		name := p.config.networkName(key)
		list = append(list, settingChanges(name, before[name], after[name])...)
	}
	for _, name := range sortedKeys(p.config.Services) {
		s := p.config.Services[name]
		old, now := p.config.gatewayNetwork(s, before), p.config.gatewayNetwork(s, after)
		usual := (old == gatewayBridge || now == gatewayBridge) && !s.managesRoutes()
		if old == now || old == "" || now == "" || usual {
			continue
		}
		list = append(list, routeChange(name, old, now, !before[old].reachesOutside() && after[now].reachesOutside()))
	}
	return list
}

func routeChange(service, old, now string, opens bool) change {
	text := fmt.Sprintf("the default route of %s leads through %s instead of %s", service, cmp.Or(now, "no network"), cmp.Or(old, "no network"))
	return change{"route " + service, text, opens}
}

// reachesOutside reports whether replies from the outside find their way back to the network's containers.
func (n engineNetwork) reachesOutside() bool {
	return n.enabled(plugin.OptionMasquerade, true) && !n.enabled(plugin.OptionInhibitIPv4, false)
}

// optionDefaults has the values that mean the same as no option in Docker's drivers.
var optionDefaults = map[string]string{
	plugin.OptionEnableIPv4: "true", plugin.OptionEnableIPv6: "false", plugin.OptionMTU: "1500",
	plugin.OptionICC: "true", plugin.OptionMasquerade: "true",
	plugin.OptionInhibitIPv4: "false", plugin.OptionGateway4: "nat", plugin.OptionGateway6: "nat", "macvlan_mode": "bridge",
}

// restrictingOptions are those of weft's options that close something, and that Docker's drivers ignore.
var restrictingOptions = []string{"policy", "deny", "egress_policy", "egress_allow", "host_firewall"}

// comparedOptions are the options that decide which traffic passes, and how.
var comparedOptions = []string{
	plugin.OptionEnableIPv4, plugin.OptionICC, plugin.OptionMasquerade, plugin.OptionHostBinding, plugin.OptionInhibitIPv4,
	plugin.OptionGateway4, plugin.OptionGateway6, plugin.OptionTrusted,
	plugin.OptionHostIPv4, plugin.OptionHostIPv6, "parent", "macvlan_mode", "host_access",
}

func shortOption(option string) string { return option[strings.LastIndex(option, ".")+1:] }

func settingChanges(name string, old, now engineNetwork) (list []change) {
	add := func(opens bool, format string, args ...any) {
		text := name + " " + fmt.Sprintf(format, args...)
		list = append(list, change{text, text, opens})
	}
	for _, option := range comparedOptions {
		from := cmp.Or(old.Options[option], optionDefaults[option], "none")
		to := cmp.Or(now.Options[option], optionDefaults[option], "none")
		if from == to {
			continue
		}
		text := fmt.Sprintf("%s has %s=%s instead of %s", name, shortOption(option), to, from)
		c := change{text, text, optionOpens(option, old, now)}
		if now.mayInherit(option) {
			c.text = possibleLoss(name, option, from)
		}
		list = append(list, c)
	}
	for _, option := range restrictingOptions {
		if now.builtIn() && old.Options[option] != "" {
			add(true, "loses %s=%s", option, old.Options[option])
		}
	}
	if now.builtIn() && old.allowLimitsEgress() {
		add(true, "loses the egress_policy=none that allow=%s implies", old.Options["allow"])
	}
	if !old.builtIn() && old.Options["egress"] == "none" && now.egress() != "none" {
		add(true, "loses egress=none")
	}
	if old.Internal != now.Internal {
		add(old.Internal, "has internal: %t", now.Internal)
	}
	if old.EnableIPv6 != now.EnableIPv6 {
		add(now.EnableIPv6 && !now.Internal, "has enable_ipv6: %t", now.EnableIPv6)
	}
	if lost := old.egressSettings(); now.egress() == "engine" && len(lost) > 0 {
		add(!old.reachesOutside(), "loses %s with egress=engine; --egress driver avoids that", strings.Join(lost, ", "))
	}
	return list
}

func possibleLoss(network, option, value string) string {
	return fmt.Sprintf("%s may lose %s=%s; that depends on Docker's defaults, which are unknown", network, shortOption(option), value)
}

// allowLimitsEgress reports whether a rule for the outside closes all other ways out.
func (n engineNetwork) allowLimitsEgress() bool {
	rules, _ := policy.ParseRules(n.Options["allow"]) // The plugin has accepted them.
	return n.Options["egress_policy"] == "" && policy.Policy{Allow: rules}.LimitsEgress()
}

// gatewayModes has the gateway modes from the most closed to the most open.
var gatewayModes = []string{"isolated", "nat", "routed", "nat-unprotected"}

// optionOpens reports whether the new value of a changed option may let more traffic pass.
func optionOpens(option string, old, now engineNetwork) bool {
	from, to := old.Options[option], now.Options[option]
	switch option {
	case plugin.OptionEnableIPv4, plugin.OptionICC, plugin.OptionMasquerade:
		return !old.enabled(option, true) && now.enabled(option, true)
	case plugin.OptionInhibitIPv4:
		return old.enabled(option, false) && !now.enabled(option, false)
	case plugin.OptionGateway4, plugin.OptionGateway6:
		return slices.Index(gatewayModes, cmp.Or(to, "nat")) > slices.Index(gatewayModes, cmp.Or(from, "nat"))
	case plugin.OptionHostBinding:
		return from != "" && from != "0.0.0.0" && !strings.HasPrefix(to, "127.")
	case plugin.OptionTrusted, "parent":
		return to != ""
	case "host_access":
		return now.enabled(option, false)
	case "macvlan_mode":
		return from != "" && from != "bridge"
	}
	return false
}

// mtuChanges predicts the MTUs that differ. Without the option, Docker's bridge has 1500, and weft's follows the host.
func (p *Plan) mtuChanges(ctx context.Context, before, after networkSet) (list []change) {
	ofHost := "1500"
	if mtu := p.hostMTU(ctx); mtu != 0 {
		ofHost = strconv.Itoa(mtu)
	}
	mtuOf := func(n engineNetwork) string {
		switch {
		case n.Driver == "bridge":
			return cmp.Or(n.Options[plugin.OptionMTU], optionDefaults[plugin.OptionMTU])
		case n.builtIn():
			return "the parent's"
		case n.mode() == "bridge":
			return cmp.Or(n.Options[plugin.OptionMTU], n.Options["mtu"], ofHost)
		}
		return cmp.Or(n.Options[plugin.OptionMTU], n.Options["mtu"], "the parent's")
	}
	for _, key := range p.config.movedKeys(before, after) {
		name := p.config.networkName(key)
		if old, now := mtuOf(before[name]), mtuOf(after[name]); old != now {
			c := mtuChange(name, old, now)
			if after[name].mayInherit(plugin.OptionMTU) {
				c.text = possibleLoss(name, plugin.OptionMTU, old)
			}
			list = append(list, c)
		}
	}
	return list
}

func mtuChange(network string, old, now any) change {
	return change{subject: "mtu " + network, text: fmt.Sprintf("the MTU of %s is %v instead of %v", network, now, old)}
}
