package record

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/internal/plugin"
)

// optionHints has the advice for names that users mistake for network options.
var optionHints = map[string]string{
	"subnet":      "is a flag; use --subnet (Compose: ipam: config: subnet)",
	"gateway":     "is a flag; use --gateway (Compose: ipam: config: gateway)",
	"ip_range":    "is a flag; use --ip-range (Compose: ipam: config: ip_range)",
	"aux_address": "is a flag; use --aux-address (Compose: ipam: config: aux_addresses)",
	"internal":    "is a flag; use --internal (Compose: internal: true)",
	"ipv6":        "is a flag; use --ipv6 (Compose: enable_ipv6: true)",
	"enable_ipv6": "is a flag; use --ipv6 (Compose: enable_ipv6: true)",
	"attachable":  "is a flag; use --attachable (Compose: attachable: true)",
	"masquerade":  "is ambiguous; use " + plugin.OptionMasquerade + " for outgoing traffic, or masquerade_bridges for published ports",
}

// lanHint begins the error for those who write the command's flag --lan as an option or a mode.
const lanHint = "use `weft network create NAME --lan`, and in Compose `external: true`"

// misplaced returns advice on where a key belongs that networks of a mode do not have, or "" if there is none.
func misplaced(mode, key, value string) string {
	name := strings.ReplaceAll(strings.ToLower(key), "-", "_")
	if o, _ := optionspec.FindNetworkOption(name); o.InOtherModes != "" && !o.Modes.Has(mode) {
		return fmt.Sprintf("option %s %s", Clip(key), o.InOtherModes)
	}
	switch where := optionHints[name]; {
	case name == "ip_range" && input.IsRange(value):
		return fmt.Sprintf("option %s is not for the driver; use --ipam-opt range=%s "+
			"(docker network create also needs --ipam-driver weft:latest)", Clip(key), Clip(value))
	case name == "lan":
		return lanHint + ": lan is a flag of that command, not an option"
	case where != "":
		return fmt.Sprintf("option %s %s", Clip(key), where)
	}
	if advice := optionspec.Network.Misplaced(key, value); advice != "" {
		return fmt.Sprintf("option %s %s", key, advice)
	}
	return ""
}

// unknownOption returns the error for an option that the mode does not have. The argument typed is set if the user
// chose the mode explicitly.
func unknownOption(mode, key, value string, typed bool) error {
	if text := misplaced(mode, key, value); text != "" {
		return fmt.Errorf("%s", text)
	}
	var valid []string
	for _, o := range optionspec.NetworkOptions {
		if networkParsers[o.Name] != nil && !o.Hidden && o.Modes.Has(mode) {
			valid = append(valid, o.Name)
		}
	}
	slices.Sort(valid)
	near := input.Nearest(key, valid)
	isDockers := strings.HasPrefix(key, plugin.OptionPrefix)
	if isDockers { // The long prefix makes options look alike that have nothing in common.
		near = input.Within(2, key, valid)
	}
	if o, known := optionspec.FindNetworkOption(key); known && !o.Hidden {
		switch other := strings.Join(o.Modes, ", "); {
		case !typed:
			return fmt.Errorf("option %s belongs to mode %s; add -o mode=%s", key, other, o.Modes[0])
		case near != "":
			return fmt.Errorf("option %s belongs to mode %s, not to mode %s; did you mean %q? else use -o mode=%s", key, other, mode, near, o.Modes[0])
		default:
			return fmt.Errorf("option %s belongs to mode %s, not to mode %s; remove it, or use -o mode=%s", key, other, mode, o.Modes[0])
		}
	}
	if near != "" {
		return fmt.Errorf("option %q is not known in mode %s; did you mean %q? docs/options.md lists all options", Clip(key), mode, near)
	}
	if isDockers {
		return fmt.Errorf("option %q is not known in mode %s; Docker's drivers ignore unknown options, so remove it; docs/options.md lists all options", Clip(key), mode)
	}
	return fmt.Errorf("option %q is not known in mode %s; valid are %s", Clip(key), mode, strings.Join(valid, ", "))
}

// suggestion returns a "did you mean" hint that proposes the given name, or "" if the name is empty.
func suggestion(near string) string {
	if near == "" {
		return ""
	}
	return fmt.Sprintf("did you mean %q? ", near)
}

// notAChoice returns the error for a value that is not in a list of choices.
func notAChoice(what, v string, choices []string) error {
	return fmt.Errorf("%q is not %s; %svalid are %s", Clip(v), what, suggestion(input.Nearest(v, choices)), strings.Join(choices, ", "))
}
