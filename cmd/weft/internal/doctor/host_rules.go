package doctor

import (
	"context"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/rulediff"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// readFirewall reads the rules that weft migrate reads too. Other checks report that root is missing.
func (f *Facts) readFirewall(ctx context.Context) {
	if !f.forwardsForContainers() || os.Geteuid() != 0 {
		return
	}
	rules := hostrules.Read(ctx, true)
	if rules.Unread != "" {
		f.Unread = append(f.Unread, "read the host's firewall rules: "+rules.Unread)
	}
	f.firewall = rulediff.Parse(rules.Listings)
	for i, c := range f.Host.Chains {
		f.Host.Chains[i].Passes = c.Passes || f.namesAllBridges(rules, c.Table)
	}
	f.compareNetworks(ctx)
}

// compareNetworks follows connections through the rules, for each network that could have a bridge of Docker's.
func (f *Facts) compareNetworks(ctx context.Context) {
	f.comparisons = map[string]rulediff.Result{}
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			if ctx.Err() != nil {
				return
			}
			if known, ok := f.comparableNetwork(n); ok {
				f.comparisons[n.ID] = f.firewall.Compare(ctx, f.bridgeNetwork(p, n, known))
			}
		}
	}
}

// comparableNetwork returns a network as the engine describes it, if it works like a bridge network of Docker's.
func (f Facts) comparableNetwork(n status.Network) (known engine.Network, ok bool) {
	if f.Engine == nil { // Only the engine has all options of a network.
		return known, false
	}
	i := slices.IndexFunc(f.Engine.Networks, func(o engine.Network) bool { return o.ID == n.ID })
	if i < 0 {
		return known, false
	}
	return f.Engine.Networks[i], f.forwardsLikeDockersBridge(n)
}

// namesAllBridges reports whether an nftables table has a rule for each of weft's bridges. They can have any names,
// such as those that weft migrate takes over from Docker.
func (f Facts) namesAllBridges(rules hostrules.Rules, table string) bool {
	var bridges []string
	for _, l := range f.Host.Links {
		if l.Ours && l.Kind == "bridge" {
			bridges = append(bridges, l.Name)
		}
	}
	isUnnamed := func(bridge string) bool {
		return !slices.ContainsFunc(rules.List, func(r hostrules.Rule) bool {
			names := func(m hostrules.Match) bool { return !m.Negated && m.HasInterface(bridge) }
			return strings.HasPrefix(r.Text, "nft "+table+" ") && slices.ContainsFunc(r.Matches, names)
		})
	}
	return len(bridges) > 0 && !slices.ContainsFunc(bridges, isUnnamed)
}

// ruleEffect is a rule that works differently on one or more networks.
type ruleEffect struct {
	rulediff.Difference
	network status.Network // the first, or the first on which it opens something
	known   engine.Network // the same, as the engine describes it
	names   []string
}

// untilReboot is what a user must know of a command that changes the firewall.
const untilReboot = "; a typed rule lasts until a reboot, so also change the script or file that your rules come from"

// checkRuleEffects reports once each rule of the host that has another effect than it would have with Docker's bridge.
func checkRuleEffects(f Facts) (list []health.Finding) {
	effects, incomplete := f.ruleEffects()
	for _, e := range effects {
		code := health.RuleDiffers
		if e.Opens && !e.MayBeIntended {
			code = health.RuleBypassed
		}
		x := code.Of("rule `"+e.Rule+"`", "%s, because it %s", e.Effect(clipList(e.names), "can"), e.Reason()).About(e.network.ID)
		option, address, _ := strings.Cut(e.Option, "=")
		flag := netchange.Option(option, address)
		switch {
		case option != "" && len(e.names) == 1 && netchange.CanUpdate(e.known, e.network, flag):
			x = x.Doing("%s", netchange.Advice(e.known, e.network, flag))
		case e.Command != "":
			x = x.Doing("%s, type as root: %s", e.Advice, e.Command)
			x.Follows += untilReboot
		case e.Advice != "":
			x = x.Doing("%s", e.Advice)
		}
		list = append(list, x)
	}
	if len(incomplete) > 0 {
		list = append(list, health.RuleDiffers.Of("firewall", "perhaps: it has too many rules to try all of them with %s", clipList(incomplete)))
	}
	return list
}

// ruleEffects also returns the names of the networks for which it could not try all rules.
func (f Facts) ruleEffects() (list []ruleEffect, incomplete []string) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			known, ok := f.comparableNetwork(n)
			if !ok {
				continue
			}
			result := f.comparisons[n.ID]
			for _, d := range result.Differences {
				if !d.Intended {
					list = addRuleEffect(list, ruleEffect{d, n, known, []string{known.Name}})
				}
			}
			if result.Incomplete {
				incomplete = append(incomplete, known.Name)
			}
		}
	}
	return list, incomplete
}

// addRuleEffect keeps one effect for each rule. An opening replaces any other.
func addRuleEffect(list []ruleEffect, e ruleEffect) []ruleEffect {
	i := slices.IndexFunc(list, func(o ruleEffect) bool { return o.Rule == e.Rule })
	switch {
	case i < 0:
		return append(list, e)
	case e.Opens && !list[i].Opens:
		list[i] = e
	case e.Opens == list[i].Opens:
		list[i].names = append(list[i].names, e.names...)
	}
	return list
}

// forwardsLikeDockersBridge reports whether the host is the gateway of a network, on a bridge that weft has made.
func (f Facts) forwardsLikeDockersBridge(n status.Network) bool {
	ownBridge := slices.ContainsFunc(f.Host.Links, func(l link) bool { return l.Name == n.Link && l.Ours && l.Kind == "bridge" })
	return ownBridge && n.Egress == record.EgressDriver && n.Mode != record.ModeRouted && !n.LimitsEgress()
}

// bridgeNetwork describes a network, and the same one with Docker's driver.
func (f Facts) bridgeNetwork(p Plugin, n status.Network, known engine.Network) rulediff.Network {
	options := map[string]string{record.OptionHostFirewall: n.Options[record.OptionHostFirewall]} // It may come from a setting.
	maps.Copy(options, known.Options)
	bridge := rulediff.Bridge{Name: n.Link, Options: options}
	described := rulediff.Network{Docker: bridge, Weft: bridge, NoProxy: f.EngineConfig.UserlandProxy.Off}
	for _, subnet := range n.Subnets {
		described.Subnets = append(described.Subnets, subnet.Pool)
	}
	for _, e := range p.Endpoints {
		for _, port := range e.Ports {
			if e.Network != n.ID {
				continue
			}
			host, err := netip.ParseAddrPort(port.Host)
			if err != nil { // In a routed gateway mode, clients use the container's address.
				host = port.Container
			}
			for offset := range port.More + 1 {
				described.Ports = append(described.Ports, rulediff.Port{
					Protocol:  port.Proto,
					Host:      netip.AddrPortFrom(host.Addr(), host.Port()+offset),
					Container: netip.AddrPortFrom(port.Container.Addr(), port.Container.Port()+offset),
				})
			}
		}
	}
	return described
}

// checkUnreachedDrops reports the rules in DOCKER-USER that another program's rules overtake, as those of tailscaled do.
func checkUnreachedDrops(f Facts) (list []health.Finding) {
	if f.firewall == nil {
		return nil
	}
	for _, drop := range f.firewall.UnreachedDrops() {
		x := health.RuleUnreached.Of("rule `"+drop.Rule+"`", "`%s` comes first, and accepts its packets", drop.Earlier)
		if drop.Command != "" {
			x = x.Doing("%s", drop.Command)
			x.Follows += untilReboot
		}
		list = append(list, x)
	}
	return list
}
