package record

import (
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/optionspec"
)

// PolicyOptions returns the options that give a network a policy. Those that it does not need have the value "".
func PolicyOptions(p policy.Policy) map[string]string {
	values := map[string]string{"policy": "", "egress_policy": string(p.Egress), "allow": rulesText(p.Allow), "deny": rulesText(p.Deny)}
	if p.Closed {
		values["policy"] = "closed"
	}
	return values
}

// CheckOptionName returns an error if no mode has the option. Its suggestions are for the given mode.
func CheckOptionName(mode, key string) error {
	if _, known := optionspec.FindNetworkOption(key); known {
		return nil
	}
	return unknownOption(mode, key, "", true)
}
