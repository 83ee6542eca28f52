package explain

import (
	"fmt"
	"strconv"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/remedy"
)

// optionWithoutHostAddress returns the option that leaves this host without an address of an IP family on an endpoint's
// network, or "".
func (f *Facts) optionWithoutHostAddress(e engine.Endpoint, v6 bool) string {
	options := f.engineNetwork(e).Options
	if inhibited, _ := strconv.ParseBool(options[plugin.OptionInhibitIPv4]); inhibited && !v6 {
		return "inhibit_ipv4"
	}
	mode := options[plugin.OptionGateway4]
	if v6 {
		mode = options[plugin.OptionGateway6]
	}
	if mode == string(record.GatewayIsolated) {
		return "gateway mode isolated"
	}
	return ""
}

// checkHostAddress catches a receiver on a network whose options give this host no address, and so no route.
func (w *pathCheck) checkHostAddress() {
	e, _ := w.To.endpoint()
	option := w.optionWithoutHostAddress(e, w.To.Addr.Is6())
	if w.From.Kind != ThisHost || w.Outcome == nettrace.Answered || option == "" {
		return
	}
	if bridge, _ := w.ingressLink(w.To); onLink(bridge, w.To.Addr) { // The user has added one.
		return
	}
	do := fmt.Sprintf("ask from a container of network %s", e.NetworkName)
	if !remedy.IsTask(w.To.Name) && w.To.Addr.Is4() {
		do += fmt.Sprintf("; or, to let this host and %s reach each other at all ports: %s%s", w.To.Name,
			w.newNetworkCommand(w.unusedNetworkName("host-to-"+w.To.Name), "--internal", w.To.Name), composeReminder(w.To))
	}
	w.block("host", cause{HostRoute, w.To.Name, fmt.Sprintf("this host has no address on network %s (%s)", e.NetworkName, option), do})
}
