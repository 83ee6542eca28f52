package discovery

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/lanlink"
	"github.com/weftnet/weft/internal/supervise"
)

// host provides the host's LAN interface and addresses.
type host interface {
	PrimaryInterface(ctx context.Context) (string, error)
	Addressed(ctx context.Context, in ...netip.Prefix) (map[string][]netip.Prefix, error)
}

// Config holds the dependencies of a Relay.
type Config struct {
	Host     host
	HostName string
	// Published returns the ports that a network publishes for the container with an address, at this moment.
	Published func(network string, container netip.Addr) []record.PublishedPort
	// Policy returns a network's current policy, and the policy parties that represent the container with an address.
	// If no container has the address, the parties represent every container.
	Policy func(network string, container netip.Addr) (policy.Policy, []policy.Party)
	Log    logrus.FieldLogger
}

// Relay serves all networks with the option discovery.
type Relay struct {
	Config
	outward  limiter // the rate limit toward the LAN, shared by the containers of all networks
	networks *supervise.Set[*network]
}

// New returns a Relay without networks.
func New(c Config) *Relay {
	return &Relay{Config: c, networks: supervise.NewSet((*network).serve)}
}

// Open makes Run relay between a network's bridge and the LAN.
func (r *Relay) Open(rec record.Network, bridge string) {
	r.networks.Add(rec.ID, func() *network {
		return &network{relay: r, rec: rec, bridge: bridge, log: r.Log.WithField("network", rec.ID)}
	})
}

// Close stops relaying for a network.
func (r *Relay) Close(id string) { r.networks.Remove(id) }

// Run relays until ctx ends.
func (r *Relay) Run(ctx context.Context) error { return r.networks.Run(ctx) }

// network is the relay of one network.
type network struct {
	relay  *Relay
	rec    record.Network
	bridge string
	log    logrus.FieldLogger

	view     atomic.Pointer[view]
	inward   limiter
	services services
	devices  devices
}

const (
	retryInterval   = time.Second     // the pause after a failure: the LAN or the bridge may not exist yet
	refreshInterval = 3 * time.Second // how often the host's links and addresses are read again
)

// errMoved ends a session whose sockets are on the wrong links.
var errMoved = errors.New("the LAN's interface or the bridge has changed")

// serve runs one session after another until ctx ends, and logs each new error.
func (n *network) serve(ctx context.Context) {
	for last := ""; ctx.Err() == nil; {
		err := n.runSession(ctx)
		if errors.Is(err, errMoved) {
			last = ""
			continue
		}
		if ctx.Err() == nil && err.Error() != last {
			last = err.Error()
			n.log.WithError(err).Warn("discovery: nothing is relayed; trying again")
		}
		supervise.Sleep(ctx, retryInterval)
	}
}

// readView finds the LAN's interface and the host's addresses.
func (n *network) readView(ctx context.Context) (v *view, err error) {
	link := n.rec.Options.Discovery.LAN
	if link == "" {
		if link, err = n.relay.Host.PrimaryInterface(ctx); err != nil {
			return nil, lanlink.Advise(err, "-o discovery_lan")
		}
	}
	addrs, err := n.relay.Host.Addressed(ctx, record.IPv4.All(), record.IPv6.All())
	if err != nil {
		return nil, err
	}
	v = newView(n.rec, n.relay.HostName, link, addrs)
	v.published = func(a netip.Addr) []record.PublishedPort { return n.relay.Published(n.rec.ID, a) }
	v.policy = func(a netip.Addr) (policy.Policy, []policy.Party) { return n.relay.Policy(n.rec.ID, a) }
	if len(v.lan) == 0 {
		return nil, fmt.Errorf("interface %s has no IPv4 address", link)
	}
	return v, nil
}
