package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/cluster/gossip"
	"github.com/weftnet/weft/ipam/space"
)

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

// forgetHost handles `weft cluster forget`, which removes another host from the known peers.
func (d *daemon) forgetHost(p *components, ctx context.Context, host string) (any, error) {
	if p.shared != nil {
		return nil, fmt.Errorf("forget %s: with STORE, there is nothing to forget; free its addresses with weft address release --force: docs/clusters.md", host)
	}
	name, err := p.cluster.ForgetHost(ctx, host)
	if errors.Is(err, gossip.ErrReachable) {
		return nil, fmt.Errorf("%w; %s", err, reachableAdvice(d.settings.scope))
	}
	if err != nil {
		return nil, err
	}
	if !p.cluster.Clustered() && d.settings.scope != scopeGlobal {
		return fmt.Sprintf("this host has forgotten %s. Next: weft cluster leave", host), nil
	}
	done := fmt.Sprintf("this host has forgotten %s; repeat that on the other hosts", host)
	if name == "" && d.settings.scope != scopeGlobal {
		done += ". This host knows no ID for it, and cannot keep it out if it returns"
	}
	if name != "" && d.settings.scope != scopeGlobal {
		done += fmt.Sprintf(". Then free its addresses, on one host that shared its networks: weft address takeover %s --force", name)
	}
	return done, nil
}

// rejoin handles the requests of `weft cluster join`.
func (p *components) rejoin(ctx context.Context, _ struct{}) (any, error) {
	return struct{}{}, p.cluster.Rejoin(ctx)
}

// reachableAdvice says how to remove a host that is still reachable.
func reachableAdvice(scope string) string {
	const shutDown = "shut it down and try again: it takes 10 s to notice that a host is off"
	if scope == scopeGlobal {
		return "disable its plugin, or " + shutDown
	}
	return "run `weft cluster leave` there, or " + shutDown
}

// leaveCluster handles `weft cluster leave`.
func (d *daemon) leaveCluster(p *components, ctx context.Context, _ struct{}) (any, error) {
	switch {
	case d.settings.scope == scopeGlobal:
		return nil, errors.New("cluster leave: this plugin follows the swarm; run docker swarm leave, and docker node rm on a manager")
	case p.shared != nil:
		return nil, errors.New("cluster leave: this host meets the others in etcd; remove its shared networks, then run weft set STORE=")
	}
	name, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("read the host's name: %w", err)
	}
	unconfirmed, err := p.leave(ctx)
	if err != nil {
		return nil, fmt.Errorf("cluster leave: %w", err)
	}
	left := LeaveResponse{Name: name, Unconfirmed: unconfirmed}
	for setting, value := range map[string]string{"JOIN": d.settings.join, "PEERS": d.settings.peers, "SECRET": d.settings.secret} {
		if value != "" {
			left.Settings = append(left.Settings, setting)
		}
	}
	slices.Sort(left.Settings)
	return left, nil
}

// leave takes this host out of its cluster, and returns the hosts that have not confirmed it. Each step can be repeated.
func (p *components) leave(ctx context.Context) (unconfirmed []string, err error) {
	if err := p.cluster.CheckLeave(ctx); err != nil {
		return nil, err
	}
	if p.cluster.Clustered() {
		err = p.ipam.HandOverBlocks(ctx)
	} else {
		err = p.checkNotExpected(ctx)
	}
	if err != nil {
		return nil, err
	}
	unconfirmed, err = p.cluster.Leave(ctx)
	if err != nil {
		return nil, err
	}
	if err := p.ipam.ForgetBlocks(ctx); err != nil {
		return nil, err
	}
	return unconfirmed, gossip.DeletePeers(ctx, p.weft)
}

// checkNotExpected returns an error if this host has lost the settings of its cluster without leaving it.
func (p *components) checkNotExpected(ctx context.Context) error {
	left, err := p.cluster.HasLeft(ctx)
	if err != nil || left {
		return err
	}
	expected, err := gossip.SavedPeers(ctx, p.weft)
	if err != nil || len(expected) == 0 {
		return err
	}
	return fmt.Errorf("this host is cut off from its cluster, which still expects it; return with `weft cluster join TOKEN` and try again, "+
		"or, if the others are gone, run `weft cluster forget HOST` here for each: %s", strings.Join(expected, ", "))
}

// newID records the request for a new host ID. Other hosts and this process use the current ID, so the ID changes only
// at the next start.
func (d *daemon) newID(ctx context.Context, _ []byte) (any, error) {
	p, err := d.recoveredComponents()
	if err != nil {
		return nil, err
	}
	for _, pool := range p.ipam.Status(ctx).Pools {
		if pool.Shared() || pool.Blocks != nil || pool.Server != nil {
			return nil, fmt.Errorf("new-id: this host has addresses of pool %s, space %s, under its present ID; "+
				"remove the network on this host first", pool.Pool, space.Title(pool.Space))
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
	return "this host has a new ID when its plugin starts next: weft set --restart", nil
}

// secret handles a step of `weft secret`.
func (p *components) secret(ctx context.Context, req SecretRequest) (any, error) {
	return p.cluster.ChangeSecret(ctx, req.Step, req.Password)
}

// pruneSecrets handles `weft secret prune`.
func (p *components) pruneSecrets(ctx context.Context, _ struct{}) (any, error) {
	removed, err := p.cluster.PruneSecrets(ctx)
	if err != nil {
		return nil, err
	}
	return fmt.Sprintf("this host accepts only the password that it sends with (%d removed); repeat that on the other hosts", removed), nil
}

// survey tells `weft network create` what the other hosts say about a VNI.
func (p *components) survey(ctx context.Context, vni uint32) (any, error) {
	if vni == 0 || vni > cluster.MaxVNI {
		return nil, fmt.Errorf("VNI %d: out of range; use 1 to %d", vni, cluster.MaxVNI)
	}
	s := p.cluster.Survey(ctx, vni)
	if err := p.checkNewOverlay(); err != nil && s.Own == nil { // Otherwise, the command would first blame a silent host.
		return nil, err
	}
	return s, nil
}

// TunnelRequest names the tunnel of a network to the host with an ID.
type TunnelRequest struct {
	VNI  uint32
	Host string
}

// probeTunnel handles a request of `weft ping`, `weft explain` or `weft test`.
func (p *components) probeTunnel(ctx context.Context, req TunnelRequest) (any, error) {
	return p.cluster.ProbeTunnel(ctx, req.VNI, req.Host), nil
}
