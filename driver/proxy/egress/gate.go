package egress

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/allowlist"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/resolver"
	"github.com/weftnet/weft/internal/supervise"
)

// Config holds the dependencies of a Gate.
type Config struct {
	// Local reports whether an address is in a subnet of this host, and whether it is an address of the host itself.
	Local func(ctx context.Context, a netip.Addr) (near, own bool, err error)
	// Enter admits a container's connection under the same limits as a published port: see [ports.Sockets.Enter].
	Enter func(from netip.Addr, ofNetwork *int, end func()) (leave func(), ok bool)
	// Groups returns the groups of the container of this host that has an address on a network, given by its ID.
	Groups func(network string, a netip.Addr) []string
	// Containers knows the names of containers on networks with dns=true.
	Containers Directory
	Log        logrus.FieldLogger
}

// Directory looks up containers for the client that has the address from on network n. Its methods do not block.
type Directory interface {
	Find(n record.Network, name string, from netip.Addr) (list []netip.Addr, ok bool)
	Reverse(n record.Network, a, from netip.Addr) (name string)
}

// Gate serves DNS and the proxy for all networks with egress_allow.
type Gate struct {
	Config
	networks *supervise.Set[*network]
}

// New returns a Gate without networks.
func New(c Config) *Gate {
	return &Gate{Config: c, networks: supervise.NewSet((*network).serve)}
}

// CheckEngineDNS returns an error if the host's DNS server has a loopback address. Engines before 28 may query such a server
// from the host's namespace, which bypasses the rules for the container's network. The error names the option.
//
// Upstream: Docker 20.10.24 (not 26.1.5): vendor/github.com/docker/libnetwork/resolver.go, ServeDNS.
func (g *Gate) CheckEngineDNS(option string) error {
	if a := resolver.Loopback(); a != "" {
		return fmt.Errorf("option %s: /etc/resolv.conf names %s, which this version of Docker queries for containers, bypassing weft; "+
			"name another address of the DNS server there, or use Docker 28 or later", option, a)
	}
	return nil
}

// Open makes Run serve a network on its bridge.
func (g *Gate) Open(rec record.Network, bridge string) {
	g.networks.Add(rec.ID, func() *network { return newNetwork(g.Config, rec, bridge) })
}

// Close stops serving a network, and closes its connections.
func (g *Gate) Close(id string) { g.networks.Remove(id) }

// Disconnect closes the connections from an address of a network.
func (g *Gate) Disconnect(id string, a netip.Addr) {
	if n := g.networks.Members()[id]; n != nil {
		n.disconnect(a)
	}
}

// Run serves all networks until ctx ends.
func (g *Gate) Run(ctx context.Context) error { return g.networks.Run(ctx) }

// retryInterval is the pause after a failure to listen or accept: the bridge may not have its address yet.
const retryInterval = 500 * time.Millisecond

// serve runs the DNS server and the proxy on each of the network's gateway addresses.
func (n *network) serve(ctx context.Context) {
	web := n.newHTTPProxy(ctx)
	var all sync.WaitGroup
	all.Go(web.run)
	for _, s := range n.rec.Subnets {
		at := s.Gateway.Addr()
		names := resolver.Config{
			At: netip.AddrPortFrom(at, datapath.NamesPort), Link: n.bridge, Permits: n.isContainerAddr,
			Find:       func(name string, from netip.Addr) ([]netip.Addr, bool) { return n.find(ctx, name, from) },
			HasRecords: n.hasRecords,
			Name:       func(a, from netip.Addr) (string, bool) { return n.Containers.Reverse(n.rec, a, from), true },
		}
		all.Go(func() { n.keepRunning(ctx, "DNS", func() error { return resolver.Run(ctx, names) }) })
		all.Go(func() {
			n.keepRunning(ctx, "connections", func() error { return n.listen(ctx, netip.AddrPortFrom(at, datapath.ForwarderPort), web) })
		})
	}
	all.Wait()
}

// keepRunning restarts run until ctx ends, and logs each new error.
func (n *network) keepRunning(ctx context.Context, what string, run func() error) {
	for last := ""; ctx.Err() == nil; {
		if err := run(); err != nil && err.Error() != last && ctx.Err() == nil {
			last = err.Error()
			n.log.WithError(err).Warnf("egress_allow: %s of containers refused; trying again", what)
		}
		supervise.Sleep(ctx, retryInterval)
	}
}

// isContainerAddr reports whether an address can belong to a container of this network. Other clients can reach the
// listeners too, without passing this network's firewall rules.
func (n *network) isContainerAddr(a netip.Addr) bool {
	s, ok := n.rec.Subnet(a)
	return ok && s.Gateway.Addr() != a
}

// allowedFor returns the entries that apply to the container that has an address now.
func (n *network) allowedFor(from netip.Addr) allowlist.List {
	return n.allowed.For(n.Groups(n.rec.ID, from))
}

// listen accepts connections until ctx ends.
func (n *network) listen(ctx context.Context, at netip.AddrPort, web *httpProxy) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", at.String())
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	var all sync.WaitGroup
	defer all.Wait()
	for {
		c, err := l.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil { // the process is out of file descriptors
			supervise.Sleep(ctx, retryInterval)
			continue
		}
		if c, ok := n.admit(ctx, c.(*net.TCPConn)); ok {
			all.Go(func() { n.proxy(ctx, c, web) })
		}
	}
}
