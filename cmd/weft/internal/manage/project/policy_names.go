package project

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/manage/composefile"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/safefile"
)

// This file has what `weft policy init` does beyond `weft policy groups`: it gives the project's networks named policies.

// Policies is the plugin's part of naming a policy.
type Policies interface {
	// InEffect returns the policy that a network has, or would get now. vni is 0 unless it spans hosts.
	InEffect(ctx context.Context, network string, vni uint32, ofFile policy.Policy) (KeptPolicy, error)
}

// KeptPolicy is the policy that a network keeps when it gets policy_name.
type KeptPolicy struct {
	Policy policy.Policy
	// Store stores it under the network's name. It is nil if the policy is there already.
	Store func(context.Context) error
}

// namedNetwork is a network of the project that gets policy_name.
type namedNetwork struct {
	KeptPolicy
	key, name    string
	value        string   // policy_name as it is written, which follows the project's name
	driverEgress bool     // whether it gets egress: driver
	moved        []string // the options that move into the policy file
	file, text   string   // the policy file, and its content; text is "" if the file has the policy already
}

func (n namedNetwork) option(name string) []any { return []any{"networks", n.key, "driver_opts", name} }

// settings returns the new options, with a value for policy_name.
func (n namedNetwork) settings(policyName string) []composefile.Setting {
	list := []composefile.Setting{{Path: n.option(record.OptionPolicyName), Value: policyName}}
	if n.driverEgress {
		list = append(list, composefile.Setting{Path: n.option("egress"), Value: "driver"})
	}
	return list
}

// chooseNames returns the networks of the project that can have a policy, and name none yet.
func (p *Plan) chooseNames(ctx context.Context, present compare.Networks, policies Policies) (list []namedNetwork, err error) {
	for _, key := range sortedKeys(p.config.Networks) {
		name, n := p.config.networkName(key), p.definitionOf(key, present)
		switch {
		case p.whyNoGroups(n) != "", n.Options[record.OptionPolicyName] != "":
		case p.config.Networks[key].external():
			p.notef("The network %s is external. To name its policy, run `%sweft policy set %[1]s FILE`, "+
				"and then on each host `%[2]sweft network update %[1]s -o policy_name=%[1]s`.", name, p.options.Sudo)
		default:
			named, err := p.nameNetwork(ctx, key, policies)
			if err != nil {
				return nil, err
			}
			list = append(list, named)
		}
	}
	return list, nil
}

func (p *Plan) nameNetwork(ctx context.Context, key string, policies Policies) (namedNetwork, error) {
	declared := p.config.Networks[key]
	n := namedNetwork{key: key, name: p.config.networkName(key)}
	n.value, n.file = n.name, filepath.Join(p.files.dir(), n.name+".policy")
	if n.name == p.config.Name+"_"+key {
		n.value = "${COMPOSE_PROJECT_NAME}_" + key
	}
	if _, err := record.ParsePolicyName(n.name); err != nil {
		return n, fmt.Errorf("network %s: %w; give the network such a name", n.name, err)
	}
	ofFile, err := record.PolicyOfExisting(declared.Options)
	if err != nil {
		return n, fmt.Errorf("network %s: %w", n.name, err)
	}
	vni, _ := strconv.ParseUint(declared.Options[record.OptionVNI], 10, 32) // Without the option, no other host has the network.
	if n.KeptPolicy, err = policies.InEffect(ctx, n.name, uint32(vni), ofFile); err != nil {
		return n, err
	}
	for _, option := range sortedKeys(declared.Options) {
		if record.IsPolicyOption(option) {
			n.moved = append(n.moved, option)
		}
	}
	if n.driverEgress = declared.lacksDriverEgress(); n.driverEgress {
		p.notef("With egress: driver, weft handles the published ports of %s: `weft ps` shows them, and `docker ps` does not. "+
			"The network needs the same gateway on all hosts.", n.name)
	}
	if len(n.moved) > 0 && !ofFile.Equal(n.Policy) {
		p.notef("The rules of %s in the Compose file are not those in effect. They move into %s as comments.", n.name, n.file)
	}
	n.text, err = n.missingText(declared.Options, ofFile)
	return n, err
}

// lacksDriverEgress reports whether Docker handles the traffic of an overlay with the outside, or would without a policy.
func (n network) lacksDriverEgress() bool {
	ipamOptions, _ := n.IPAM.Options.(map[string]any)
	if input.Keyword(n.Options["mode"]) != record.ModeOverlay || n.Internal || ipamOptions["tenant"] != nil {
		return false
	}
	egress := input.Keyword(n.Options["egress"])
	return egress == "" || egress == string(record.EgressEngine)
}

// missingText returns the content of the policy file, or "" if that exists with the policy.
func (n namedNetwork) missingText(options map[string]string, ofFile policy.Policy) (string, error) {
	existing, err := readFile(n.file)
	if errors.Is(err, fs.ErrNotExist) {
		return n.fileText(options, ofFile), nil
	}
	if err != nil {
		return "", err
	}
	if p, err := policy.ParseFile([]byte(existing)); err != nil || !p.Equal(n.Policy) {
		return "", fmt.Errorf("%s: exists, and has not the policy that is in effect; rename it, and repeat this command", n.file)
	}
	return "", nil
}

func (n namedNetwork) fileText(options map[string]string, ofFile policy.Policy) string {
	heading := fmt.Sprintf("# To apply a change: sudo weft policy set %s %s\n", n.name, filepath.Base(n.file))
	own := asPolicyFile(options)
	if p, err := policy.ParseFile([]byte(own)); err == nil && p.Equal(n.Policy) {
		return heading + own
	}
	if len(n.moved) == 0 || ofFile.Equal(n.Policy) {
		return heading + n.Policy.String()
	}
	return heading + n.Policy.String() + "\n# The Compose file had these lines, which were not in effect:\n# " +
		strings.ReplaceAll(strings.TrimSpace(own), "\n", "\n# ") + "\n"
}

// asPolicyFile returns the policy of a network's options as a file, with the user's spelling and comments.
func asPolicyFile(options map[string]string) string {
	var text strings.Builder
	for _, key := range []string{"policy", "egress_policy"} {
		if value := strings.TrimSpace(options[key]); value != "" {
			fmt.Fprintf(&text, "%s=%s\n", key, value)
		}
	}
	for _, key := range []string{"allow", "deny"} {
		for line := range strings.Lines(options[key]) {
			line = strings.TrimSpace(line)
			if line != "" && !strings.HasPrefix(line, "#") {
				line = key + " " + line
			}
			fmt.Fprintln(&text, line)
		}
	}
	return text.String()
}

func (n namedNetwork) describe() (lines []string) {
	if n.text == "" {
		return nil
	}
	for line := range strings.Lines(n.text) {
		lines = append(lines, "    + "+strings.TrimSuffix(line, "\n"))
	}
	return append([]string{"New file " + n.file + ":"}, lines...)
}

// steps returns the steps that give the policy its new home. They come before the Compose file loses the rules. The new
// file gets the owner of another one, so that the user can edit it without sudo.
func (n namedNetwork) steps(ownedLike string) (list []steps.Step) {
	if n.Store != nil {
		list = append(list, steps.Step{Line: "# store the policy " + n.name, Do: n.Store})
	}
	if n.text == "" {
		return list
	}
	create := func(context.Context) error {
		info, err := os.Stat(ownedLike)
		if err != nil {
			return err
		}
		if err := createFile(n.file, n.text); err != nil {
			return err
		}
		owner := info.Sys().(*syscall.Stat_t)
		_ = os.Lchown(n.file, int(owner.Uid), int(owner.Gid)) // Some file systems have no owners.
		return nil
	}
	remove := steps.Step{Line: "# remove " + n.file, Do: func(context.Context) error { return safefile.Remove(n.file) }}
	return append(list, steps.Step{Line: "# write " + n.file, Do: create}.UndoneBy(remove))
}
