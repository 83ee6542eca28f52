package install

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/admin"
)

// lastWithoutFormerGroups is the last release that would free a container from the deny rules of its former groups. It
// also fails to start if the kernel has such a container's policy elements.
const lastWithoutFormerGroups = "1.0.0"

const policiesTimeout = 15 * time.Second

// CheckFormerGroups refuses a bundle that does not know former groups, if the plugin at socket has a container with
// them, on this host or another.
func CheckFormerGroups(ctx context.Context, socket, bundle string) error {
	if !lacksFormerGroups(bundle) {
		return nil
	}
	for _, n := range policiesOf(ctx, socket) {
		rules, _ := policy.Parse(n.Policy) // A policy that this command cannot read names no groups.
		for _, m := range n.Members {
			if rules.NamesFormer(m.Groups) {
				return fmt.Errorf("bundle %s: that version cannot apply the policy to %s, which has lost its option group; "+
					"first recreate or stop the containers that `weft doctor` reports as group-missing", bundle, describeMember(m))
			}
		}
	}
	return nil
}

// lacksFormerGroups reports whether a bundle predates former groups.
func lacksFormerGroups(bundle string) bool {
	config, err := os.ReadFile(filepath.Join(bundle, "config.json"))
	if err != nil {
		return false // The upgrade reports it.
	}
	return !isNewer(versionNumber(config), lastWithoutFormerGroups)
}

// policiesOf returns no networks if the plugin does not answer, so that a broken plugin can be replaced.
func policiesOf(ctx context.Context, socket string) (networks []matrix.Network) {
	ctx, cancel := context.WithTimeout(ctx, policiesTimeout)
	defer cancel()
	if err := admin.Post(ctx, socket, admin.PathPolicy, daemon.PolicyRequest{}, &networks); err != nil {
		return nil
	}
	return networks
}

func describeMember(m matrix.Member) string {
	text := "a container"
	if len(m.Addrs) > 0 {
		text = "the container at " + m.Addrs[0].String()
	}
	if m.Host != "" {
		text += " on host " + m.Host
	}
	return text
}
