package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/overlay"
)

// machineKey is the record of the machine to which a state belongs.
const machineKey = "host/machine"

// mostFacts is enough for a machine that gets new network cards now and then.
const mostFacts = 32

type machineRecord struct {
	// Facts has all values that datapath.Machine returned on this machine, the newest last.
	Facts []string
	// Renew means that the user requested a new ID.
	Renew bool `json:",omitempty"`
}

// ownMachine gives this host a new ID, for its cluster and for DHCP servers, if its state was
// copied from another machine or the user requested that. A machine that still has one of the
// recorded facts is the same: boards and network cards are replaced.
func ownMachine(ctx context.Context, db *store.Bolt, facts []string, log logrus.FieldLogger) error {
	m, err := readMachine(ctx, db)
	if err != nil {
		return err
	}
	next := machineRecord{Facts: m.Facts}
	for _, f := range facts {
		if !slices.Contains(next.Facts, f) {
			next.Facts = append(next.Facts, f)
		}
	}
	next.Facts = next.Facts[max(0, len(next.Facts)-mostFacts):]
	copied := len(m.Facts) > 0 && len(facts) > 0 && !slices.ContainsFunc(facts, func(f string) bool { return slices.Contains(m.Facts, f) })
	if copied {
		next.Facts = facts
	}
	if copied || m.Renew {
		old, err := overlay.Identity(ctx, db)
		if err == nil {
			err = errors.Join(leases.ForgetIdentity(ctx, db, copied), overlay.ForgetIdentity(ctx, db))
		}
		if err != nil {
			return err
		}
		id, err := overlay.Identity(ctx, db)
		if err != nil {
			return err
		}
		why := "it was requested"
		if copied {
			why = "the state in this directory was copied from another machine"
		}
		log.WithFields(logrus.Fields{"old": old, "new": id}).Warnf("this host has a new ID, for other hosts and for DHCP servers: %s", why)
	}
	if !m.Renew && slices.Equal(next.Facts, m.Facts) {
		return nil
	}
	return writeMachine(ctx, db, next)
}

func readMachine(ctx context.Context, db *store.Bolt) (m machineRecord, err error) {
	r, err := db.Get(ctx, machineKey)
	if errors.Is(err, store.ErrNotFound) {
		return m, nil
	}
	if err == nil {
		err = json.Unmarshal(r.Value, &m)
	}
	if err != nil {
		return m, fmt.Errorf("identify this machine: record %s: %w", machineKey, err)
	}
	return m, nil
}

func writeMachine(ctx context.Context, db *store.Bolt, m machineRecord) error {
	value, err := json.Marshal(m)
	if err == nil {
		err = db.Set(ctx, machineKey, value)
	}
	if err != nil {
		return fmt.Errorf("record this machine: %w", err)
	}
	return nil
}

// cluster implements `weft cluster`.
func (p program) cluster() *cobra.Command {
	var find func() (string, error)
	one := func(name, short, path string) *cobra.Command {
		return &cobra.Command{Use: name, Short: short, Args: takes(0, 0), RunE: func(c *cobra.Command, _ []string) error {
			return p.order(c.Context(), find, path, struct{}{})
		}}
	}
	forget := &cobra.Command{Use: "forget HOST", Short: "Forget a host that will not return", Args: takes(1, 1), RunE: func(c *cobra.Command, words []string) error {
		return p.order(c.Context(), find, admin.PathForget, words[0])
	}}
	c := parent("cluster", "Let another host join, forget one, or give this one a new ID", forget,
		one("token", "Print the setting with which another host joins this one", admin.PathToken),
		one("new-id", "Take a new ID at the plugin's next start, if this host is a copy of another", admin.PathNewID))
	find = p.socketFlags(c.PersistentFlags())
	return c
}

// token returns the setting for another host. It has the key of the cluster.
func (d *daemon) token(ctx context.Context, _ []byte) (any, error) {
	p, err := d.recoveredParts()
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
func (d *daemon) forgetHost(ctx context.Context, body []byte) (any, error) {
	var host string
	if err := json.Unmarshal(body, &host); err != nil {
		return nil, fmt.Errorf("decode: %w", err)
	}
	p, err := d.recoveredParts()
	if err != nil {
		return nil, err
	}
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
	p, err := d.recoveredParts()
	if err != nil {
		return nil, err
	}
	for _, pool := range p.ipam.Status(ctx).Pools {
		if pool.Shared() || pool.Blocks != nil {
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
