package explain

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// QuestionError is an error in the user's query, such as an unknown container name.
type QuestionError struct{ error }

// Sources holds what the engine and the plugins report.
type Sources struct {
	Engine *engine.Engine
	Hosts  []hoststatus.Host // the status of each plugin on this host
	Plugin string            // the error if no plugin responds
	// Policies has each network's policy and containers, on overlay networks those of all hosts.
	Policies []matrix.Network
	// Say prints a progress line while weft waits. It may be nil.
	Say      func(line string)
	Timeouts Timeouts
	// Announce tells the plugins of a probe, so that it makes no rule, and returns the function that ends it. It may be nil.
	Announce func(context.Context, connections.Probe) (end func())
	// ProbeTunnel may be nil.
	ProbeTunnel TunnelProber
}

// Timeouts override the default time limits. A zero field keeps its default.
type Timeouts struct {
	Probe time.Duration // how long to wait for the reply to a probe
	MTU   time.Duration // how long to wait for each ping's reply in the search for an MTU black hole
	Watch time.Duration // how long to wait for a packet from a sender on another host
}

// collector gathers the Facts for one query, and holds the open namespaces.
type collector struct {
	Facts
	say            func(string)
	announce       func(context.Context, connections.Probe) (end func())
	probeTunnel    TunnelProber
	here, from, to *nettrace.Namespace // to is nil if the receiver is only an address
	gateway        *nettrace.Namespace // the egress gateway's namespace, or nil if there is no gateway
}

// Collect reads the facts, and sends a probe from the sender's network namespace. The calling thread must be in the
// host's network namespace.
func Collect(ctx context.Context, src Sources, q Question) (Facts, error) {
	c := newCollector(src, q)
	defer c.close()
	run, err := c.openSides(ctx, src.Engine, q)
	if err != nil || !run {
		return c.Facts, err
	}
	if err := c.chooseAddresses(ctx, q.IPv6); err != nil || !c.From.Addr.IsValid() || !c.To.Addr.IsValid() || c.receiverShadowed() {
		return c.Facts, err
	}
	if _, closed := c.tenantClosedToHost(); closed { // a probe would go to whoever has that address outside
		receiver, err := src.Engine.Inspect(ctx, c.To.Name)
		c.enginePorts = receiver.PortsToPublish()
		return c.Facts, err
	}
	if err := c.openGateway(ctx, src.Engine); err != nil {
		return c.Facts, err
	}
	send := c.probe
	if c.from == nil {
		send = c.watch
	}
	if err := send(ctx); err != nil {
		return c.Facts, err
	}
	if c.Outcome == nettrace.Silent {
		c.checkTunnel(ctx)
	}
	c.readGatewayFlows()
	c.readPublisher(src.Engine)
	c.readSimilarPort(ctx, src.Engine)
	if err := c.readNamespaces(ctx); err != nil { // read the namespaces after the probe, which fills the neighbor tables
		return c.Facts, err
	}
	if err := c.detectMACFilter(ctx, src.Engine.Networks); err != nil {
		return c.Facts, err
	}
	err = c.probeRouter(ctx)
	return c.Facts, err
}

func newCollector(src Sources, q Question) *collector {
	c := &collector{say: src.Say, Port: q.Port, UDP: q.UDP, behindPort: q.behindPort, Plugin: src.Plugin, Seen: map[Where][]nettrace.Seen{}}
	c.lookedUp = q.resolved.IsValid()
	c.timeouts = src.Timeouts
	c.announce, c.probeTunnel = src.Announce, src.ProbeTunnel
	c.policies = src.Policies
	c.engineNetworks = src.Engine.Networks
	for _, h := range src.Hosts {
		c.Networks = append(c.Networks, h.Networks...)
		c.Endpoints = append(c.Endpoints, h.Endpoints...)
		c.Peers = append(c.Peers, h.Cluster.Peers...)
		c.clusterWarnings = append(c.clusterWarnings, h.Cluster.Warnings...)
	}
	for _, n := range src.Engine.Networks {
		if i := slices.IndexFunc(c.Networks, func(s status.Network) bool { return s.ID == n.ID }); i >= 0 {
			c.Networks[i].Name = n.Name
		}
	}
	return c
}

func (c *collector) close() {
	for _, p := range []*nettrace.Namespace{c.here, c.from, c.to, c.gateway} {
		if p != nil {
			p.Close()
		}
	}
}

// openSides resolves both sides and opens their namespaces. It returns false if a container is not running.
func (c *collector) openSides(ctx context.Context, e *engine.Engine, q Question) (bool, error) {
	var err error
	if c.here, err = nettrace.Here(); err != nil {
		return false, err
	}
	var from, to *engine.Container
	senders := e
	if _, err := netip.ParseAddr(q.From); err == nil {
		receiver, _, _ := resolveSide(e, q.To) // a wrong receiver is reported below
		senders = c.seenFrom(receiver, e)
	}
	if c.From, from, err = resolveSide(senders, q.From); err != nil {
		return false, QuestionError{err}
	}
	receivers := e
	if _, err := netip.ParseAddr(q.To); err == nil || q.resolved.IsValid() {
		receivers = c.seenFrom(c.From, e)
	}
	c.To, to, err = resolveReceiver(ctx, receivers, q, c.hasGateway())
	if errors.Is(err, errNoContainer) && c.From.isStopped() { // Only a running sender can look for the name on other hosts.
		c.To, err = Side{Kind: Address, Name: q.To, Named: true}, nil
	}
	if err != nil {
		return false, QuestionError{err}
	}
	if owner := c.slaacOwner(ctx, e, c.To); owner != nil {
		to = owner
		c.To = Side{Kind: Container, Name: owner.Name, State: owner.State.Status, Addr: c.To.Addr, Endpoints: owner.Endpoints}
	}
	for _, s := range []*Side{&c.From, &c.To} {
		if s.isStopped() {
			stopped, _ := e.Inspect(ctx, s.Name) // Without it, only the error of the last start is missing.
			s.startError = stopped.State.Error
			return false, nil
		}
	}
	if c.from, err = c.open(ctx, e, &c.From, from); err != nil {
		return false, err
	}
	if c.to, err = c.open(ctx, e, &c.To, to); err != nil {
		return false, err
	}
	if c.from == nil && c.to == nil {
		return false, QuestionError{fmt.Errorf("%s and %s: belong to no container of this host; ask on a host that has one of them", q.From, q.To)}
	}
	return true, nil
}

// open opens the namespace of one side, or returns nil if it is not on this host.
func (c *collector) open(ctx context.Context, e *engine.Engine, s *Side, container *engine.Container) (*nettrace.Namespace, error) {
	if container == nil {
		if s.Kind == Address {
			v, err := c.here.View(ctx, netip.Addr{}, s.Addr)
			if err != nil || !v.Route.Local {
				return nil, err
			}
			s.Kind = ThisHost
		}
		return nettrace.Here()
	}
	details, err := e.Inspect(ctx, container.ID)
	if err != nil {
		return nil, err
	}
	s.autoRemove = details.HostConfig.AutoRemove
	s.publishes = publishesPorts(details)
	s.stranded = strandedCause(ctx, e, *container)
	p, err := nettrace.Of(details.State.Pid)
	if err == nil && p.Same(c.here) {
		s.Kind = ThisHost // the container uses the host's network
	}
	return p, err
}

// readNamespaces reads each namespace's links, routes and neighbors for the chosen addresses.
func (c *collector) readNamespaces(ctx context.Context) (err error) {
	if c.From.View, err = view(ctx, c.from, c.From.Addr, c.To.Addr); err != nil {
		return err
	}
	if c.Host, err = c.here.View(ctx, netip.Addr{}, c.To.Addr); err != nil {
		return err
	}
	if c.Back, err = c.here.Route(c.From.Addr); err != nil {
		return err
	}
	c.followRoutingRules()
	if err := c.readMainRoutes(ctx); err != nil {
		return err
	}
	c.To.View, err = view(ctx, c.to, c.To.Addr, c.From.Addr)
	return err
}

// view reads a namespace. It returns an empty view for a side that is not on this host.
func view(ctx context.Context, p *nettrace.Namespace, from, to netip.Addr) (nettrace.View, error) {
	if p == nil {
		return nettrace.View{}, nil
	}
	return p.View(ctx, from, to)
}
