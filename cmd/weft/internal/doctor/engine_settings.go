package doctor

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/enginedefaults"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/plugin"
)

// ReadEngineSettings adds the network settings of dockerd.
func (f *Facts) ReadEngineSettings(ctx context.Context) {
	var err error
	f.EnginePools, err = f.Engine.Pools(ctx)
	f.NoteUnread(err)
	f.EngineConfig, err = f.Client.ReadConfig(ctx)
	if err != nil {
		f.EngineConfigError = err.Error()
	}
}

// checkEngineSettings reports where weft does not follow the network settings of dockerd.
func checkEngineSettings(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	if f.EngineConfigError != "" {
		list = append(list, health.EngineUnread.Of("", "%s", f.EngineConfigError))
	}
	for _, p := range f.Plugins {
		if driver, _ := DriverOf(p, f.Drivers); p.Error != "" || driver == "" {
			continue
		}
		list = append(list, f.poolFindings(p)...)
		networks := f.comparedNetworks(p)
		for _, n := range networks {
			list = append(list, f.defaultOptionFindings(n)...)
		}
		for _, s := range f.ignoredSettings(p) {
			if s.isSet {
				list = append(list, s.findings(networks)...)
			}
		}
	}
	return list
}

func (f Facts) poolFindings(p Plugin) []health.Finding {
	current := p.Settings["POOLS"]
	if p.Settings == nil || p.ForSwarm() || !enginedefaults.Exceeds(current, f.EnginePools) {
		return nil
	}
	x := health.PoolsIgnored.Of("", "POOLS is not set")
	if current != "" {
		x = health.EngineDiffers.Of("default-address-pools", "POOLS=%s yields subnets outside them", current)
	}
	setting, unusable := enginedefaults.Pools(f.EnginePools)
	if len(unusable) > 0 {
		setting = "CIDR:SIZE"
	}
	return []health.Finding{x.Doing("type weft set POOLS=%s", setting)}
}

// comparedNetwork is a network as the plugin and Docker report it.
type comparedNetwork struct {
	status.Network
	docker engine.Network
	// relaysIPv6 is set if a port on an IPv6 address of the host leads to a container's IPv4 address.
	relaysIPv6 bool
	// hasWildcardPort is set if a port is published on all addresses of the host.
	hasWildcardPort bool
}

func (f Facts) comparedNetworks(p Plugin) (list []comparedNetwork) {
	ports := map[string][]status.Port{}
	for _, e := range p.Endpoints {
		ports[e.Network] = append(ports[e.Network], e.Ports...)
	}
	for _, n := range p.Networks {
		if i := slices.IndexFunc(f.Engine.Networks, func(e engine.Network) bool { return e.ID == n.ID }); i >= 0 {
			list = append(list, comparedNetwork{
				Network: n, docker: f.Engine.Networks[i],
				relaysIPv6:      slices.ContainsFunc(ports[n.ID], relaysIPv6),
				hasWildcardPort: slices.ContainsFunc(ports[n.ID], isWildcardPort),
			})
		}
	}
	return list
}

func relaysIPv6(p status.Port) bool {
	host, err := netip.ParseAddrPort(p.Host)
	return err == nil && host.Addr().Is6() && !host.Addr().IsLoopback() && p.Container.Addr().Is4()
}

func isWildcardPort(p status.Port) bool {
	host, err := netip.ParseAddrPort(p.Host)
	return err == nil && host.Addr().IsUnspecified()
}

func (n comparedNetwork) hasParent() bool {
	return n.Mode == record.ModeMacvlan || n.Mode == record.ModeIPvlan
}

// forwarded reports whether weft routes a network's traffic through the host.
func (n comparedNetwork) forwarded() bool {
	onLAN := n.hasParent() || n.docker.Options["bridge"] != ""
	return n.Egress == record.EgressDriver && !onLAN
}

func (n comparedNetwork) forwardedBridge() bool { return n.Mode == record.ModeBridge && n.forwarded() }

// defaultOptionFindings reports the default-network-opts of a built-in driver that a network of that mode lacks.
func (f Facts) defaultOptionFindings(n comparedNetwork) (list []health.Finding) {
	current := n.docker.Settings
	if policy := n.Options["policy"]; policy != "" { // weft policy set leaves no option in Docker.
		current = enginedefaults.WithOption(current, "policy", policy)
	}
	if binding := n.Options[status.HostBinding]; binding != "" { // Nor does HOST_BINDING.
		current = enginedefaults.WithOption(current, plugin.OptionHostBinding, binding)
	}
	for _, o := range enginedefaults.Missing(f.EngineConfig, n.Mode, current) {
		fromSetting := o.Key == record.OptionEncrypted && n.Options[o.Key] != "" // ENCRYPT leaves no option in Docker.
		if fromSetting || strings.HasSuffix(o.Key, "gateway_mode_ipv6") && !n.docker.EnableIPv6 {
			continue
		}
		code := health.EngineDiffers
		if o.Restricts() {
			code = health.EngineStricter
		}
		x := code.Of("network "+n.docker.Name, "it lacks %s of default-network-opts", o).About(n.ID)
		flag := netchange.Option(o.Key, cmp.Or(o.Value, "true")) // Docker's option encrypted needs no value.
		if o.Key == plugin.OptionEnableIPv6 {
			flag = netchange.IPv6
		}
		if o.Conflict != nil {
			x = x.Doing("use Docker's driver, or resolve this conflict: %v", o.Conflict)
		} else {
			x = x.Doing("%s", netchange.Advice(n.docker, n.Network, flag))
		}
		list = append(list, x)
	}
	return list
}

// ignoredSetting is a setting of dockerd that has no effect on weft's networks.
type ignoredSetting struct {
	name               string
	isSet              bool
	code               health.Code
	affects            func(comparedNetwork) bool
	difference, remedy string
	// flag is what each network needs, if an option is the cure. remedy then only introduces the command.
	flag string
}

// findings returns one finding for all affected networks, or one for each if it needs its own command.
func (s ignoredSetting) findings(networks []comparedNetwork) (list []health.Finding) {
	var names []string
	for _, n := range networks {
		switch {
		case !s.affects(n):
		case s.flag == "":
			names = append(names, n.docker.Name)
		default:
			finding := s.code.Of(s.name, "%s: %s", n.docker.Name, s.difference)
			list = append(list, finding.Doing("%s: %s", s.remedy, netchange.Advice(n.docker, n.Network, s.flag)))
		}
	}
	if len(names) > 0 {
		list = append(list, s.code.Of(s.name, "%s: %s", clipList(names), s.difference).Doing("%s", s.remedy))
	}
	return list
}

func (f Facts) ignoredSettings(p Plugin) []ignoredSetting {
	const masquerades = "weft still masquerades, so containers reach the outside"
	noMasquerade := netchange.Option(plugin.OptionMasquerade, "false")
	c := f.EngineConfig
	ownMark := fmt.Sprintf("%#x/%#[1]x", datapath.AcceptMark)
	lacks := func(option string) func(comparedNetwork) bool {
		return func(n comparedNetwork) bool { return n.forwardedBridge() && n.docker.Options[option] == "" }
	}
	binding := enginedefaults.HostBinding(c)
	lostDNS := enginedefaults.LostDNS(c, f.hostDNS)
	return []ignoredSetting{{
		name: "host_binding_ipv4=" + binding, isSet: binding != "", code: health.EngineStricter,
		affects:    func(n comparedNetwork) bool { return n.hasParent() && n.hasWildcardPort },
		difference: "ports are published on all addresses of the host",
		remedy:     "publish them on one address, as in " + net.JoinHostPort(binding, "8080") + ":80",
	}, {
		name: "enable_icc=false", isSet: enginedefaults.IsolatesContainers(c), code: health.EngineStricter,
		affects:    func(n comparedNetwork) bool { return n.Mode == record.ModeRouted && n.Options["policy"] != "closed" },
		difference: "the containers of a routed network reach each other",
		remedy:     "give the network the option policy=closed, and rules for what may enter: docs/policy.md",
	}, {
		name: "userland-proxy=false", isSet: c.UserlandProxy.Off, code: health.EngineStricter,
		affects:    func(n comparedNetwork) bool { return n.relaysIPv6 },
		difference: "IPv6 clients reach the published ports of containers that have only IPv4",
		remedy:     "publish them for IPv4 only, as in 0.0.0.0:8080:80",
	}, {
		name: "iptables=false", isSet: c.IPTables.Off, code: health.EngineDiffers,
		affects:    lacks(plugin.OptionMasquerade),
		difference: masquerades, remedy: "if they should not", flag: noMasquerade,
	}, {
		name: "ip6tables=false", isSet: c.IP6Tables.Off, code: health.EngineDiffers,
		affects:    func(n comparedNetwork) bool { return n.docker.EnableIPv6 && lacks(plugin.OptionMasquerade)(n) },
		difference: masquerades, remedy: "if they should not", flag: noMasquerade,
	}, {
		name: "ip-forward=false", isSet: c.IPForward.Off, code: health.EngineDiffers,
		affects:    comparedNetwork.forwarded,
		difference: "weft turns IP forwarding on if it is off",
		remedy:     "if this host must not forward, use only internal networks: docs/firewall.md",
	}, {
		name: "ip-forward-no-drop", isSet: c.ForwardNoDrop && input.Keyword(p.Settings["FORWARD_GUARD"]) != "off", code: health.EngineDiffers,
		affects:    comparedNetwork.forwarded,
		difference: "if weft turns IP forwarding on, it forwards only containers' traffic",
		remedy:     "to let this host forward all traffic, type weft set FORWARD_GUARD=off",
	}, {
		name: "allow-direct-routing", isSet: c.AllowDirectRouting, code: health.EngineDiffers,
		affects:    lacks(plugin.OptionTrusted),
		difference: "in gateway mode nat, other hosts cannot reach published ports at the containers' addresses",
		remedy:     "to let in all hosts behind one interface",
		flag:       netchange.Option(plugin.OptionTrusted, "INTERFACE"),
	}, {
		name: "bridge-accept-fwmark", isSet: c.AcceptMark != "" && c.AcceptMark != ownMark, code: health.EngineDiffers,
		affects:    comparedNetwork.forwardedBridge,
		difference: "the mark " + c.AcceptMark + " opens no port",
		remedy:     "publish the ports; or use the gateway mode nat-unprotected, which opens all ports that no policy closes: docs/policy.md",
	}, {
		name: "dns", isSet: lostDNS != "", code: health.EngineDiffers,
		affects:    func(n comparedNetwork) bool { return n.Options["dns"] != "" || n.Options["egress_allow"] != "" },
		difference: "containers that use weft's DNS lose " + lostDNS + ", because it forwards queries to the host's resolvers",
		remedy:     "if the answers differ, put " + lostDNS + " into the host's /etc/resolv.conf",
	}}
}
