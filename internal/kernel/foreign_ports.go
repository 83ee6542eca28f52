package kernel

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtnl"
	"github.com/weftnet/weft/internal/supervise"
)

// A container behind an egress gateway may be on a bridge of Docker's too. Docker tells a plugin nothing of that, but the
// kernel shows that both veths lead into one network namespace.

// foreignPortsPause limits how often the links are listed while many veths change.
const foreignPortsPause = 20 * time.Millisecond

// followForeignPorts calls FollowForeignPorts after changes of veths, until ctx ends.
func (k *Kernel) followForeignPorts(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.vethsChanged:
		}
		_ = k.FollowForeignPorts(ctx) // Owned tries again, and reports the error.
		supervise.Sleep(ctx, foreignPortsPause)
	}
}

// FollowForeignPorts tells the firewall which ports of other programs' bridges lead to containers behind an egress gateway.
func (k *Kernel) FollowForeignPorts(ctx context.Context) error {
	k.foreignPortsMu.Lock()
	defer k.foreignPortsMu.Unlock()
	var foreign []string
	if own := k.firewall.DivertedPorts(); len(own) > 0 {
		all, err := k.links.List(ctx)
		if err != nil {
			return fmt.Errorf("list links: %w", err)
		}
		foreign = foreignPortsAmong(all, own)
	}
	return k.firewall.SetForeignPorts(ctx, foreign)
}

// foreignPortsAmong returns the veths of other programs that lead to the same containers as the named ones.
func foreignPortsAmong(all []rtnl.Link, own []string) (names []string) {
	containers := map[int]bool{}
	for _, x := range all {
		if id, isInContainer := x.PeerNamespace(); isInContainer && slices.Contains(own, x.Name) {
			containers[id] = true
		}
	}
	for _, x := range all {
		if id, isInContainer := x.PeerNamespace(); isInContainer && containers[id] && x.Kind == "veth" && !x.Ours() {
			names = append(names, x.Name)
		}
	}
	return names
}

func isDivertedPort(e datapath.Element) bool { return e.Set == datapath.SetDivertedPorts }
