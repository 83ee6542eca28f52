package create

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/ipam/space"
)

// DefaultPlugin is the default of --plugin.
const DefaultPlugin = "weft"

// ArgumentError is an error in the command's arguments that shows only when they are compared with the host.
type ArgumentError struct{ error }

func argumentErrorf(format string, args ...any) error {
	return ArgumentError{fmt.Errorf(format, args...)}
}

// Flags holds the command's flags as they were typed.
type Flags struct {
	LAN, Overlay, Encrypted, IPv6, Internal bool
	Plugin, Parent, Range, Subnet, Gateway  string
	Options, IPAMOptions                    []string
}

// Request is a parsed command line.
type Request struct {
	lan, overlay bool
	plugin       string
	given        network // given has only what the user chose.
	// shortRange is a --range with only the last numbers of its ends, as in 200-220. completeRange reads it.
	shortRange string
}

// networkName matches the names that need no quotes in a shell, and cannot be taken for a flag.
var networkName = lazyregexp.New(`^[a-zA-Z0-9][\w.-]*$`)

// Parse checks the flags for a network.
func (f Flags) Parse(name string) (r Request, err error) {
	if !networkName().MatchString(name) || space.CheckName(name) != nil {
		return r, fmt.Errorf("%q: not a network name; use up to 63 letters, digits, dots, dashes and underscores, and begin with a letter or digit", name)
	}
	if slices.Contains([]string{"bridge", "host", "none"}, name) {
		return r, fmt.Errorf("%s: Docker reserves this name; choose another", name)
	}
	if err := f.checkCombination(); err != nil {
		return r, err
	}
	n := network{name: name, ipv6: f.IPv6, internal: f.Internal}
	if n.options, err = ParseOptions("-o", f.Options); err != nil {
		return r, err
	}
	if n.ipam, err = ParseOptions("--ipam-opt", f.IPAMOptions); err != nil {
		return r, err
	}
	if err := f.addOptions(n); err != nil {
		return r, err
	}
	r = Request{lan: f.LAN, overlay: f.Overlay, plugin: f.Plugin}
	if text := strings.TrimSpace(rangeDashes.Replace(f.Range)); shortRange().MatchString(text) {
		r.shortRange = text
		f.Range = ""
	}
	if err := f.addAddresses(&n); err != nil {
		return r, err
	}
	r.given = n
	return r, nil
}

func (f Flags) checkCombination() error {
	switch {
	case f.LAN && f.Overlay:
		return errors.New("--lan and --overlay: a network is one or the other; remove one")
	case f.Range != "" && !f.LAN:
		return errors.New("--range: only for LAN networks; use --lan, or leave it out")
	case f.Parent != "" && !f.LAN:
		return errors.New("--parent: only for LAN networks; use --lan, or leave it out")
	case f.IPv6 && !f.LAN:
		return errors.New("--ipv6: only for LAN networks; use --lan, or add --ipv6 to the Docker command that --dry-run prints")
	case f.Encrypted && !f.Overlay:
		return errors.New("--encrypted: only for networks across hosts; use --overlay, or leave it out")
	case f.Gateway != "" && f.Subnet == "" && !f.LAN && !f.Overlay:
		return errors.New("--gateway: needs a subnet; add --subnet")
	}
	return nil
}

// ParseOptions reads the KEY=VALUE arguments of a flag.
func ParseOptions(flag string, list []string) (map[string]string, error) {
	options := map[string]string{}
	for _, text := range list {
		key, value, ok := strings.Cut(text, "=")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		if !ok || key == "" {
			return nil, fmt.Errorf("%s %q: not an option; write %[1]s KEY=VALUE", flag, text)
		}
		if _, twice := options[key]; twice {
			return nil, fmt.Errorf("%s %s: given twice; write it once, a list with commas", flag, key)
		}
		options[key] = value
	}
	return options, nil
}

// addOptions turns flags into options, and rejects options that contradict a flag.
func (f Flags) addOptions(n network) error {
	switch mode := input.Keyword(n.options["mode"]); {
	case mode == "":
	case f.LAN && mode != "macvlan" && mode != "ipvlan":
		return fmt.Errorf("-o mode=%s: --lan takes macvlan or ipvlan; remove one of the two", mode)
	case f.Overlay && mode != "overlay":
		return fmt.Errorf("-o mode=%s: contradicts --overlay; remove one of the two", mode)
	case !f.LAN && !f.Overlay && mode != "bridge":
		return fmt.Errorf("-o mode=%s: this would be a bridge network; use --lan, --overlay or docker network create", mode)
	}
	if f.Parent != "" {
		if n.options["parent"] != "" {
			return errors.New("--parent and -o parent: both name the interface; remove one")
		}
		n.options["parent"] = strings.TrimSpace(f.Parent)
	}
	if f.Encrypted {
		setDefault(n.options, "encrypted", "true")
		if encryptionOf(n.options["encrypted"]) == unencrypted {
			return fmt.Errorf("-o encrypted=%s: contradicts --encrypted; remove one of the two", n.options["encrypted"])
		}
	}
	if f.Range != "" && n.hasAddressSource() {
		return errors.New("--range and --ipam-opt: both say where addresses come from; remove one")
	}
	return nil
}

func (f Flags) addAddresses(n *network) (err error) {
	if f.Subnet != "" {
		subnet, err := parseSubnet(f.Subnet)
		if err != nil {
			return fmt.Errorf("--subnet %w", err)
		}
		n.subnets = []netip.Prefix{subnet}
	}
	if f.Gateway != "" {
		if n.gateway, err = input.Address(strings.TrimSpace(f.Gateway)); err != nil {
			return fmt.Errorf("--gateway: %w", err)
		}
	}
	if f.Range != "" {
		if n.addresses, err = parseRange(f.Range); err != nil {
			return fmt.Errorf("--range: %w", err)
		}
	}
	return nil
}

func parseSubnet(text string) (netip.Prefix, error) {
	subnet, err := netip.ParsePrefix(strings.TrimSpace(text))
	if err != nil || !subnet.Addr().Is4() {
		return subnet, fmt.Errorf("%q: not an IPv4 subnet; write it as 192.168.1.0/24", text)
	}
	if subnet != subnet.Masked() {
		return subnet, fmt.Errorf("%s: that subnet begins at %s; write %s if you mean it", subnet, subnet.Masked().Addr(), subnet.Masked())
	}
	return subnet, nil
}

// rangeDashes replaces what the pages of routers put between the ends of a range.
var rangeDashes = strings.NewReplacer("–", "-", "~", "-", " to ", "-")

var shortRange = lazyregexp.New(`^\d+ *- *\d+$`)

// parseRange reads a range, a subnet or one address.
func parseRange(text string) (netipx.IPRange, error) {
	text = strings.TrimSpace(rangeDashes.Replace(text))
	if a, err := input.Address(text); err == nil {
		return netipx.IPRangeFrom(a, a), nil
	}
	if strings.Contains(text, "/") {
		subnet, err := parseSubnet(text)
		return netipx.RangeOfPrefix(subnet), err
	}
	return input.Range(input.JoinRanges(text))
}

// line returns the request as a command line.
func (r Request) line() string {
	args := []string{"network", "create", r.given.name}
	if r.lan {
		args = append(args, "--lan")
	}
	if r.given.ipv6 {
		args = append(args, "--ipv6")
	}
	if r.overlay {
		args = append(args, "--overlay")
	}
	if r.plugin != DefaultPlugin {
		args = append(args, "--plugin", r.plugin)
	}
	if r.given.addresses.IsValid() {
		args = append(args, "--range", r.given.addresses.String())
	}
	return steps.Line("weft", append(args, r.given.sharedFlags()...)...)
}

func setDefault(options map[string]string, key, value string) {
	if _, ok := options[key]; !ok {
		options[key] = value
	}
}

func sortedKeys(options map[string]string) []string { return slices.Sorted(maps.Keys(options)) }
