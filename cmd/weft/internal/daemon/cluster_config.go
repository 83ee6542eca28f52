package daemon

import (
	"context"
	"errors"
	"math"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/cluster/etcd"
	"github.com/weftnet/weft/internal/cluster/gossip"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/overlay"
)

// These are the values of the setting SCOPE.
const (
	scopeLocal  = "local"
	scopeGlobal = "global"
)

// defaultGrace is how long forwarding entries to an unreachable host are kept.
const defaultGrace = 10 * time.Minute

// SwarmPort is the default of GOSSIP_PORT with SCOPE=global, so that a plugin for a swarm's
// networks can run beside one for local networks with PEERS.
const SwarmPort = gossip.Port + 1

// EncryptionPort returns the UDP port for encrypted networks. It is derived from the gossip port, so that each instance
// has its own port.
func EncryptionPort(gossip uint16) uint16 {
	if gossip > math.MaxUint16-10 {
		return gossip - 10
	}
	return gossip + 10
}

// newCluster returns the connection to the other hosts, according to the settings. The other hosts identify this host
// by id; name is only used in messages.
func newCluster(ctx context.Context, s Settings, p *components, id, name string, log *logrus.Logger) (_ *overlay.Cluster, err error) {
	join := overlay.JoinConfig{}
	if join.Peers, err = overlay.ParsePeers(s.peers); err != nil {
		return nil, err
	}
	if s.join != "" {
		if join, err = overlay.ParseJoinConfig(s.join); err != nil {
			return nil, err
		}
	}
	grace, _ := s.graceTime() // Settings.warnings reports an invalid GRACE.
	port, err := s.port()
	if err != nil {
		return nil, err
	}
	encrypt, err := record.ParseEncryption(s.encrypt)
	if err != nil {
		return nil, err
	}
	c := overlay.Config{
		Host: id, Name: name, Boot: p.run, Kept: p.weft, Network: p.kernel, Sealer: p.kernel, IPsec: p.kernel, Moved: p.kernel.Moved(), Underlay: s.underlay,
		Join: join, Swarm: s.scope == scopeGlobal, Grace: grace, Log: log, WireGuardPort: EncryptionPort(port), Encrypt: encrypt.Or(""),
		Routes: p.kernel.MemberRoutes,
	}
	if s.secret != "" && s.join == "" {
		c.DeriveKey = sync.OnceValue(func() []byte { return deriveKey(s.secret) })
	}
	switch {
	case !hasEngineSocket():
	case s.scope == scopeGlobal:
		c.Tasks = lookupTasks
		c.WatchTasks = watchTasks
		c.TCPConnections = p.kernel.TCPConnections
		c.SendTCPKeepalives = p.kernel.SendTCPKeepalives
	default:
		c.Names = newNameLookup()
	}
	if p.shared != nil {
		c.Etcd = true
		c.Ready = func(overlay.JoinConfig) bool { return true }
		c.Authentic = func(overlay.JoinConfig) error {
			if !strings.HasPrefix(s.store.Endpoints, "etcds://") || s.store.Cert+s.store.Password == "" {
				return errors.New("any machine that reaches etcd could join with its own key; use etcds:// with STORE_PASSWORD or STORE_CERT")
			}
			return nil
		}
		c.NewTransport = func(t *cluster.Table, _ netip.Addr, _ overlay.JoinConfig) (overlay.Transport, error) {
			return etcd.New(etcd.Config{Store: p.shared, Table: t, Name: name, Log: log}), nil
		}
		return overlay.New(ctx, c)
	}
	if s.scope == scopeGlobal && hasEngineSocket() && len(join.Peers) == 0 { // Configured peers need not be nodes.
		c.Nodes = func(ctx context.Context) ([]listing.Node, error) {
			return engine.NewClient(engineSocket).ListNodes(ctx)
		}
	}
	// Swarm nodes wait for the gossip key, which arrives with the first network.
	c.Ready = func(j overlay.JoinConfig) bool { return j.HasKey() || s.scope != scopeGlobal && len(j.Peers) > 0 }
	c.Authentic = func(j overlay.JoinConfig) error {
		if !j.HasKey() {
			return errors.New("without SECRET, any machine on the LAN could join with its own key; set the same SECRET on all hosts")
		}
		return nil
	}
	c.NewTransport = func(t *cluster.Table, underlay netip.Addr, j overlay.JoinConfig) (overlay.Transport, error) {
		g := gossip.Config{
			Table: t, Name: name, Bind: underlay, Port: port, Several: strings.Contains(s.underlay, ","),
			Peers: j.Peers, SeedSource: s.seedSource(), Swarm: c.Swarm, Keys: j.Keys, Store: p.weft, Log: log,
		}
		if s.scope == scopeGlobal {
			g.Answer = func(_ context.Context, _ string, request []byte) []byte {
				return p.cluster.ServeSwarmRequest(request)
			}
		} else {
			g.Answer = func(ctx context.Context, host string, question []byte) []byte {
				return p.ipam.Answer(ctx, host, question)
			}
		}
		return gossip.New(g)
	}
	c.ForgetSaved = func(ctx context.Context, t *cluster.Table, host string) (string, error) {
		return gossip.ForgetSaved(ctx, gossip.Config{Table: t, Name: name, Swarm: c.Swarm, Store: p.weft, Log: log}, host)
	}
	return overlay.New(ctx, c)
}

// deriveKey derives the cluster's key while calls are served. If Go ran only one thread at a time, a call would wait for
// the end of the derivation's time slice after each blocking system call.
func deriveKey(password string) []byte {
	if runtime.GOMAXPROCS(0) == 1 {
		runtime.GOMAXPROCS(2)
		defer runtime.GOMAXPROCS(1)
	}
	return cluster.Key(password)
}

// seedSource returns where the addresses of other hosts come from.
func (s Settings) seedSource() gossip.SeedSource {
	switch {
	case s.join != "":
		return gossip.FromToken
	case s.peers == "" && s.scope == scopeGlobal:
		return gossip.FromSwarm
	}
	return gossip.FromList
}
