package record

import (
	"cmp"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/internal/plugin"
)

// PolicyOptions returns the options that give a network a policy. Those that it does not need have the value "".
func PolicyOptions(p policy.Policy) map[string]string {
	values := map[string]string{"policy": "", "egress_policy": string(p.Egress), "allow": rulesText(p.Allow), "deny": rulesText(p.Deny)}
	if p.Closed {
		values["policy"] = "closed"
	}
	return values
}

// PolicyOf returns the policy that a new network gets from its options. It ignores all other options.
func PolicyOf(options map[string]string) (policy.Policy, error) {
	p, err := PolicyOfExisting(options)
	if err != nil {
		return p, err
	}
	return p, cmp.Or(CheckNewOptions(rawPolicyOptions(options)), p.Check())
}

// PolicyOfExisting is [PolicyOf] for an existing network, which may have rules that a new one is refused.
func PolicyOfExisting(options map[string]string) (policy.Policy, error) {
	n, err := ParseNetworkOptions(RespellOptions(rawPolicyOptions(options)), []string{ModeBridge}, ModeBridge)
	return n.Options.Policy, err
}

func rawPolicyOptions(options map[string]string) map[string]any {
	generic := map[string]any{}
	for key, value := range options {
		if IsPolicyOption(key) {
			generic[key] = value
		}
	}
	return map[string]any{plugin.OptionGeneric: generic}
}

// IsPolicyOption reports whether an option is a part of the policy.
func IsPolicyOption(key string) bool {
	o, _ := optionspec.FindNetworkOption(key)
	return o.Update == optionspec.ByPolicySet
}

// CheckOptionName returns an error if no mode has the option. Its suggestions are for the given mode.
func CheckOptionName(mode, key string) error {
	if _, known := optionspec.FindNetworkOption(key); known {
		return nil
	}
	return unknownOption(mode, key, "", true)
}
