package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/internal/admin"
)

// cluster implements `weft cluster`.
func (p program) cluster() *cobra.Command {
	var find func() (string, error)
	one := func(name, short, path string) *cobra.Command {
		return &cobra.Command{Use: name, Short: short, Args: argCount(0, 0), RunE: func(c *cobra.Command, _ []string) error {
			return p.postAndPrint(c.Context(), find, path, struct{}{})
		}}
	}
	forget := &cobra.Command{Use: "forget HOST", Short: "Forget a host that will not return", Args: argCount(1, 1), RunE: func(c *cobra.Command, words []string) error {
		return p.postAndPrint(c.Context(), find, admin.PathForget, words[0])
	}}
	c := commandGroup("cluster", "Let another host join, forget one, or give this one a new ID", forget,
		one("token", "Print the setting with which another host joins this one", admin.PathToken),
		one("new-id", "Take a new ID at the plugin's next start, if this host is a copy of another", admin.PathNewID))
	find = p.socketFlags(c.PersistentFlags())
	return c
}

// token returns the JOIN setting for another host. It contains the cluster's key.
func (d *daemon) token(ctx context.Context, _ []byte) (any, error) {
	p, err := d.recoveredComponents()
	if err != nil {
		return nil, err
	}
	if p.shared != nil {
		return nil, errors.New("hosts with STORE join by that setting alone; set the same STORE there")
	}
	port, err := d.settings.port()
	if err != nil {
		return nil, err
	}
	token, err := p.cluster.Token(ctx, port)
	return "JOIN=" + token, err
}

// forgetHost forgets another host.
func (d *daemon) forgetHost(p *components, ctx context.Context, host string) (any, error) {
	if p.shared != nil || d.settings.scope == scopeGlobal {
		return nil, fmt.Errorf("forget %s: only hosts with PEERS or JOIN remember others; with STORE and in a swarm, there is nothing to forget", host)
	}
	if err := p.cluster.Forget(ctx, host); err != nil {
		return nil, err
	}
	return fmt.Sprintf("this host has forgotten %s; repeat that on the other hosts. If it had addresses in a space: weft address takeover %[1]s", host), nil
}

// newID records the request for a new ID. Other hosts and this process use the current ID, so it
// changes at the next start.
func (d *daemon) newID(ctx context.Context, _ []byte) (any, error) {
	p, err := d.recoveredComponents()
	if err != nil {
		return nil, err
	}
	for _, pool := range p.ipam.Status(ctx).Pools {
		if pool.Shared() || pool.Blocks != nil || pool.Server != nil {
			return nil, fmt.Errorf("new-id: this host has addresses of pool %s, space %s, under its present ID; remove the network on this host first", pool.Pool, pool.Space)
		}
	}
	m, err := readMachine(ctx, p.weft)
	if err != nil {
		return nil, err
	}
	m.Renew = true
	if err := writeMachine(ctx, p.weft, m); err != nil {
		return nil, err
	}
	return "this host has a new ID when its plugin starts next: docker plugin disable -f NAME, docker plugin enable NAME", nil
}
