package create

import (
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/terminal"
)

// PrintCompose prints the network's block for a Compose file. dropsOptions means that this host's Compose drops
// `ipam: options`. The file may also be used with such a Compose elsewhere. So if the loss would go unnoticed, the block
// refers to an external network.
func (c Command) PrintCompose(r Request, dropsOptions bool) error {
	r, err := r.completeRange(c.Host)
	if err != nil {
		return err
	}
	block, err := c.composeBlock(r, dropsOptions)
	if err != nil {
		return err
	}
	c.warnOfWithheldDNS(r)
	_, err = io.WriteString(c.Runner.Out, block)
	return err
}

func (c Command) composeBlock(r Request, dropsOptions bool) (block string, err error) {
	const dropped = "Compose 2.0 to 5.5.0 drops the address options of this network."
	if r.overlay {
		return externalBlock(r, "Each host takes the settings of this network from the others.", "If the command names a --dns, give it to the services as `dns:`."), nil
	}
	n := r.given
	var l lan
	if r.lan {
		if n, l, err = c.planLAN(r); err != nil {
			return "", err
		}
		c.warnOfHypervisor(n)
	} else {
		n = c.withEngineDefaults(n)
	}
	if _, isSubnet := n.addresses.Prefix(); n.addresses.IsValid() && !isSubnet {
		largest := slices.MinFunc(n.addresses.Prefixes(), func(a, b netip.Prefix) int { return a.Bits() - b.Bits() })
		return externalBlock(r, dropped, fmt.Sprintf("Any Compose can create one with a range like %s.", largest)), nil
	}
	if len(n.ipam) == 0 {
		return fullBlock(n, c.Driver), nil
	}
	// If the options are lost, the plugin refuses a network without a subnet, provided that the parent is in one.
	if r.leases() && !dropsOptions && l.subnet.IsValid() && r.leavesSubnetOpen() {
		return fullBlock(n.withoutSubnet(), c.Driver), nil
	}
	return externalBlock(r, dropped), nil
}

func externalBlock(r Request, reasons ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "networks:\n  %s:\n", yamlText(r.given.name))
	for _, line := range append(reasons, "Create the network first:", "  "+r.line()) {
		fmt.Fprintf(&b, "    # %s\n", strings.ReplaceAll(terminal.Printable(line), "\n", "\n    # "))
	}
	b.WriteString("    external: true\n")
	return b.String()
}

func fullBlock(n network, driver string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "networks:\n  %s:\n    driver: %s\n", yamlText(n.name), yamlText(driver))
	if n.internal {
		b.WriteString("    internal: true\n")
	}
	if n.ipv6 {
		b.WriteString("    enable_ipv6: true\n")
	}
	writeOptions(&b, "    ", "driver_opts:", n.options)
	fmt.Fprintf(&b, "    ipam:\n      driver: %s\n", yamlText(driver))
	writeOptions(&b, "      ", "options: # Compose 2.0 to 5.5.0 drops these, and `up` fails", n.ipam)
	if len(n.subnets) > 0 || n.placeholders.IsValid() {
		b.WriteString("      config:\n")
	}
	if len(n.subnets) > 0 {
		fmt.Fprintf(&b, "        - subnet: %s\n", n.subnets[0])
	}
	if n.gateway.IsValid() {
		fmt.Fprintf(&b, "          gateway: %s\n", n.gateway)
	}
	if addresses, ok := n.addresses.Prefix(); ok {
		fmt.Fprintf(&b, "          ip_range: %s\n", addresses)
	}
	if n.placeholders.IsValid() {
		fmt.Fprintf(&b, "        - subnet: %s # placeholders; the router advertises the real prefix\n", n.placeholders)
	}
	return b.String()
}

func writeOptions(b *strings.Builder, indent, heading string, options map[string]string) {
	if len(options) > 0 {
		fmt.Fprintf(b, "%s%s\n", indent, heading)
	}
	for _, key := range sortedKeys(options) {
		value := strings.ReplaceAll(options[key], "$", "$$") // Compose substitutes variables in values.
		fmt.Fprintf(b, "%s  %s: %s\n", indent, yamlText(key), yamlText(value))
	}
}

var plainScalar = lazyregexp.New(`^[a-zA-Z][\w.:/-]*\w$`)

// yamlText returns a scalar that YAML reads as this text.
func yamlText(text string) string {
	_, isBool := input.Bool(text)
	if plainScalar().MatchString(text) && !isBool && !strings.EqualFold(text, "null") {
		return text
	}
	return strconv.Quote(text)
}
