package driver

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/driver/record"
)

// Forget deletes a network that the engine no longer has, given the beginning of its ID, and
// returns its subnets.
func (d *Driver) Forget(ctx context.Context, id string) (done string, subnets []netip.Prefix, err error) {
	d.change.Lock()
	defer d.change.Unlock()
	var found []*network
	for have, n := range d.networks { // Holding d.change keeps d.networks from changing.
		if id != "" && strings.HasPrefix(have, id) {
			found = append(found, n)
		}
	}
	switch len(found) {
	case 0:
		return "", nil, fmt.Errorf("there is no network %s; `weft status networks` lists them", id)
	case 1:
	default:
		return "", nil, fmt.Errorf("%d networks begin with %s; write more of the ID", len(found), id)
	}
	n := found[0]
	n.mu.Lock() // Lock before counting the running containers, so that none joins afterwards.
	defer n.mu.Unlock()
	have, err := d.kernel.Owned(ctx)
	if err != nil {
		return "", nil, err
	}
	d.mu.Lock()
	users := 0
	for _, e := range n.endpoints {
		if e.holds() && n.place(have, e.rec) != nowhere {
			users++
		}
	}
	d.mu.Unlock()
	if users > 0 {
		return "", nil, fmt.Errorf("network %s has %d running containers; stop them, then run `docker network rm`", record.Short(n.rec.ID), users)
	}
	for _, s := range n.rec.Subnets {
		if !n.dormant.Load() { // Otherwise, a pool with the subnet belongs to another network.
			subnets = append(subnets, s.Pool)
		}
	}
	if err := d.removeNetwork(ctx, n); err != nil {
		return "", nil, err
	}
	return fmt.Sprintf("network %s is forgotten; if `docker network ls` still has it, remove it there too", record.Short(n.rec.ID)), subnets, nil
}
