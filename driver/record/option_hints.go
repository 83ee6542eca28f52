package record

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/optionplace"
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
	"reply":       "is for bridge networks of weft's, where clients' packets pass this host; remove it, or use -o mode=bridge",
	"masquerade":  "is ambiguous; use " + plugin.OptionMasquerade + " for outgoing traffic, or masquerade_bridges for published ports",
	"encrypted":   "is for networks that span hosts; add -o mode=overlay, or remove it",
	"rate_in":     noRatesHint,
	"rate_out":    noRatesHint,
	"burst":       noRatesHint,
	"dscp":        noRatesHint,
	"priority":    noRatesHint,
}

// noRatesHint explains why macvlan and ipvlan have no rate limits.
const noRatesHint = "needs mode bridge or overlay: with macvlan and ipvlan, only the container itself could limit or mark its packets; " +
	"remove it, or use -o bridge= with a bridge on the LAN"

// lanHint begins the error for those who write the command's flag --lan as an option or a mode.
const lanHint = "use `weft network create NAME --lan`, and in Compose `external: true`"

// misplaced returns advice on where a key that is not a network option belongs, or "" if the key is unknown.
func misplaced(key, value string) string {
	name := strings.ReplaceAll(strings.ToLower(key), "-", "_")
	switch where := optionHints[name]; {
	case name == "ip_range" && input.IsRange(value):
		return fmt.Sprintf("option %s is not for the driver; use --ipam-driver weft:latest --ipam-opt range=%s", Clip(key), Clip(value))
	case name == "lan":
		return lanHint + ": lan is a flag of that command, not an option"
	case where != "":
		return fmt.Sprintf("option %s %s", Clip(key), where)
	}
	if advice := optionplace.Network.Misplaced(key, value); advice != "" {
		return fmt.Sprintf("option %s %s", key, advice)
	}
	return ""
}

// unknownOption returns the error for an option that the mode does not have. The argument typed is set if the user
// chose the mode explicitly.
func unknownOption(mode, key, value string, typed bool) error {
	if text := misplaced(key, value); text != "" {
		return fmt.Errorf("%s", text)
	}
	var valid []string
	for name, o := range options {
		if o.set != nil && name != OptionJoin && (o.modes == nil || slices.Contains(o.modes, mode)) {
			valid = append(valid, name)
		}
	}
	slices.Sort(valid)
	near := plugin.Nearest(key, valid)
	if o, known := options[key]; known && key != OptionJoin {
		switch other := strings.Join(o.modes, ", "); {
		case !typed:
			return fmt.Errorf("option %s belongs to mode %s; add -o mode=%s", key, other, o.modes[0])
		case near != "":
			return fmt.Errorf("option %s belongs to mode %s, not to mode %s; did you mean %q? else use -o mode=%s", key, other, mode, near, o.modes[0])
		default:
			return fmt.Errorf("option %s belongs to mode %s, not to mode %s; remove it, or use -o mode=%s", key, other, mode, o.modes[0])
		}
	}
	if near != "" {
		return fmt.Errorf("option %q is not known in mode %s; did you mean %q? docs/options.md lists all options", Clip(key), mode, near)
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
	return fmt.Errorf("%q is not %s; %svalid are %s", Clip(v), what, suggestion(plugin.Nearest(v, choices)), strings.Join(choices, ", "))
}
