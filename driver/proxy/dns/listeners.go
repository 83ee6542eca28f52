package dns

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/resolver"
	"github.com/weftnet/weft/internal/supervise"
)

// listenPause is the wait before a resolver tries to listen again: the bridge may not have its address yet.
const listenPause = time.Second

// Config is the configuration of New.
type Config struct {
	// Host is the loopback address on which the host's queries are served.
	Host netip.AddrPort
	// Directory returns the directory of a network.
	Directory func(record.Network) Directory
	// Attached reports whether the container with address a on one network is also on another. Both are IDs.
	Attached func(network string, a netip.Addr, other string) bool
	// Groups returns the groups of the container of this host that has an address on a network, given by its ID.
	Groups func(network string, a netip.Addr) []string
	Log    logrus.FieldLogger
}

// Server runs the resolvers of all networks, and the resolver for the host while at least one network exists.
type Server struct {
	c       Config
	changed chan struct{} // a send on this channel wakes Run

	mu    sync.Mutex
	zones []zone // the networks sorted by ID; the slice is replaced as a whole, never modified in place
}

// New returns a Server without networks.
func New(c Config) *Server { return &Server{c: c, changed: make(chan struct{}, 1)} }

// CheckPort returns an error if another program has the resolvers' port on all addresses of the host.
func (s *Server) CheckPort() error {
	unused := s.c.Host.Addr().Next() // the host's resolver may be running
	return resolver.CheckPort(unused)
}

// Open starts serving DNS for a network. It is idempotent.
func (s *Server) Open(n record.Network, bridge datapath.Bridge) {
	s.replace(n.ID, zone{s.c.Directory(n), n, bridge})
}

// Close stops serving DNS for a network.
func (s *Server) Close(id string) { s.replace(id) }

func (s *Server) replace(id string, with ...zone) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.zones = append(slices.DeleteFunc(slices.Clone(s.zones), func(z zone) bool { return z.rec.ID == id }), with...)
	slices.SortFunc(s.zones, func(a, b zone) int { return strings.Compare(a.rec.ID, b.rec.ID) })
	supervise.Wake(s.changed)
}

func (s *Server) all() []zone {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.zones
}

// listener identifies a resolver. The address is not enough, because a later network with the same address may be
// internal.
type listener struct {
	network string // the network's ID, or "" for the host's resolver
	at      netip.AddrPort
}

// listeners returns the resolvers that must run.
func (s *Server) listeners() map[listener]resolver.Config {
	all := map[listener]resolver.Config{}
	for _, z := range s.all() {
		all[listener{at: s.c.Host}] = s.forHost()
		if !z.rec.Options.HasGatewayDNS() {
			continue
		}
		for _, a := range z.bridge.Addrs {
			all[listener{z.rec.ID, netip.AddrPortFrom(a.Addr(), resolver.Port)}] = s.forContainers(z)
		}
	}
	return all
}

// Run serves DNS until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	running := map[listener]func(){}
	var g sync.WaitGroup
	defer g.Wait()
	for {
		want := s.listeners()
		for l, stop := range running {
			if _, ok := want[l]; !ok {
				stop()
				delete(running, l)
			}
		}
		for l, config := range want {
			if running[l] == nil {
				one, stop := context.WithCancel(ctx)
				ended := make(chan struct{})
				running[l] = func() { stop(); <-ended } // stopping waits for the resolver to end, because the next one may need its address
				g.Go(func() { defer close(ended); s.listen(one, l, config) })
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.changed:
		}
	}
}

// listen runs one resolver until ctx ends.
func (s *Server) listen(ctx context.Context, l listener, config resolver.Config) {
	log, failed, last := s.c.Log, "DNS for the host: not answered; trying again", ""
	if l.network != "" {
		log, failed = log.WithField("network", l.network), "DNS for containers: not answered; trying again"
	}
	config.At = l.at
	config.Outdated = sync.OnceFunc(func() {
		log.Warn("DNS for containers: the host's resolvers do not answer, and it has replaced /etc/resolv.conf since the plugin started; " +
			"restart the plugin, which reads the old file until then")
	})
	for ctx.Err() == nil {
		if err := resolver.Run(ctx, config); err != nil && err.Error() != last && ctx.Err() == nil {
			last = err.Error()
			log.WithError(err).Warn(failed)
		}
		supervise.Sleep(ctx, listenPause)
	}
}
