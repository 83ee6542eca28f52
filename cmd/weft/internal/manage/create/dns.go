package create

import (
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/enginedefaults"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/ipam/options"
)

func (n network) hasDNS() bool {
	on, _ := input.Bool(n.options["dns"])
	return on
}

// allowsDNS reports whether the network has no option that conflicts with dns=true.
func (n network) allowsDNS() bool { return n.ipam[options.Tenant] == "" }

func (n network) servesNames() bool { return n.hasDNS() && n.gateway.IsValid() }

// grantSocket is the command that gives the plugin Docker's socket.
const grantSocket = "weft install --docker-socket"

func (c Command) installation(r Request) remedy.Installation {
	return remedy.Installation{Service: c.Service, Plugin: r.plugin, Instance: c.Instance}
}

// withPlugin adds the request's --plugin to a command.
func (r Request) withPlugin(command string) string {
	if r.plugin == DefaultPlugin {
		return command
	}
	return steps.Line(command, "--plugin", r.plugin)
}

// namesAdvice says how an overlay network gets names across hosts.
func (c Command) namesAdvice(r Request, n network) []string {
	const intro = "Containers on different hosts reach each other by address. For names too, type on each host:"
	update := "  " + r.withPlugin(steps.Line("weft network update", n.name, "-o", "dns=true"))
	if c.HasNames || !c.SwapsAddresses {
		return []string{intro, update}
	}
	if c.Service {
		return []string{"Containers on different hosts reach each other by address. With the service, names need Docker 29."}
	}
	return []string{intro, "  " + c.installation(r).Adapt(grantSocket), update, "Whoever controls the plugin then controls the host."}
}

// warnOfLostDNS names the servers of dockerd's setting dns that weft's DNS server does not query.
func (c Command) warnOfLostDNS(n network) {
	if lost := enginedefaults.LostDNS(c.EngineConfig, c.HostDNS); lost != "" && n.hasDNS() {
		c.Warn("containers that use weft's DNS lose " + lost + " of Docker's setting dns; " +
			"if they need those servers, put them into the host's /etc/resolv.conf")
	}
}

// warnOfWithheldDNS says how the containers of a network with egress_allow or an egress gateway get outside names.
func (c Command) warnOfWithheldDNS(r Request) {
	hasEgressGateway := strings.Contains(r.given.options["egress"], ":")
	if c.NeedsDNSRoute && (hasEgressGateway || r.given.options["egress_allow"] != "") {
		c.Warn("containers of network " + r.given.name + " will find no outside names, " +
			"because this Docker forwards no DNS queries without a default route; " + c.installation(r).Adapt(remedy.DNSDefaultRoute(c.Sudo)))
	}
}
