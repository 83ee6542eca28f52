package overlay

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
)

// Automatic VNIs are chosen from this high range, because users tend to pick low VNIs.
const (
	firstVNI = 1 << 20
	lastVNI  = cluster.MaxVNI
)

// chooseVNI picks a VNI that no other host has.
func (c *Cluster) chooseVNI(ctx context.Context) (uint32, error) {
	for range 8 {
		vni := firstVNI + rand.Uint32N(lastVNI-firstVNI+1)
		if !c.hasVNI(vni) && !c.isRouted(vni) && !c.vnis.Taken(vni) && len(c.queryHosts(ctx, vni)) == 0 {
			return vni, nil
		}
	}
	return 0, errors.New("choose a VNI: none found free; set one with -o vni=")
}

func (c *Cluster) hasVNI(vni uint32) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.networks[vni] != nil
}

// checkSpaceNeedsVNI rejects a network with a shared address space but no vni option: each host would choose a
// different VNI, and so have a network of its own.
func checkSpaceNeedsVNI(n record.Network) error {
	for _, s := range n.Subnets {
		if name, _, _ := strings.Cut(s.Space, "/"); name != "" {
			return fmt.Errorf("--ipam-opt %s shares addresses between hosts, and only hosts with the same VNI share the network: "+
				"add -o vni=%d, or the number that `weft status networks` shows on a host that has it", cluster.Space(name).Option(), n.VNI)
		}
	}
	return nil
}
