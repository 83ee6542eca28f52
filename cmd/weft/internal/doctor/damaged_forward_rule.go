package doctor

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/rulediff"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/kernel/nft"
)

// savedFirewalls has patterns for the files in which distributions and their guides keep the output of iptables-save.
var savedFirewalls = []string{
	"/etc/iptables/rules.v[46]", "/etc/iptables/ip*tables.rules", "/etc/iptables/rules*-save",
	"/etc/ip*tables*.rules", "/etc/ip*tables.conf", "/etc/network/ip*tables.up.rules", "/etc/sysconfig/ip*tables",
}

// DamagedFirewallFiles returns the saved firewalls below root that have a rule of weft's without its mark match.
func DamagedFirewallFiles(root string) (list []string) {
	root = filepath.Join("/", root)
	for _, pattern := range savedFirewalls {
		paths, _ := filepath.Glob(filepath.Join(root, pattern)) // Glob fails only for a malformed pattern
		for _, path := range paths {
			text, err := input.ReadBytes(path, input.MaxDataSize)
			if err == nil && slices.ContainsFunc(strings.Split(string(text), "\n"), nft.IsDamagedRule) {
				list = append(list, filepath.Join("/", strings.TrimPrefix(path, root)))
			}
		}
	}
	return list
}

// checkDamagedForwardRules reports rules of weft's that have lost their mark match: in the kernel, in saved firewalls,
// and those that a plugin has replaced.
func checkDamagedForwardRules(f Facts) (list []health.Finding) {
	for _, c := range f.Host.Forward {
		for _, rule := range c.Damaged {
			list = append(list, health.ForwardOpen.Of(c.Program, "%s", f.forwardingUsers()).
				Doing("%s, then save the firewall again", rulediff.DeleteFromForward(c.Program, rule)))
		}
	}
	for _, path := range f.DamagedFirewalls {
		list = append(list, health.ForwardOpen.Of(path, "the rule returns whenever this file is loaded; %s", f.forwardingUsers()))
	}
	for _, p := range f.Plugins {
		if len(p.ReplacedForwardRules) > 0 {
			list = append(list, health.ForwardWasOpen.Of(strings.Join(p.ReplacedForwardRules, ", "), "%s", f.forwardingUsers()))
		}
	}
	return list
}

// forwardingUsers says which traffic may have relied on a rule that accepted everything.
func (f Facts) forwardingUsers() string {
	var names []string
	routable := func(a netip.Prefix) bool { return a.Addr().IsGlobalUnicast() }
	for _, l := range f.Host.Links {
		filteredBridge := l.Kind == "bridge" && f.Host.BridgeFilter
		if !l.Ours && (filteredBridge || slices.ContainsFunc(l.Addrs, routable)) {
			names = append(names, l.Name)
		}
	}
	text := "a VPN's clients, virtual machines or devices that use this host as their router may have relied on it"
	if len(names) > 0 {
		text += ", behind " + strings.Join(names, ", ")
	}
	return text
}
