package explain

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/allowlist"
	"github.com/weftnet/weft/internal/engine"
)

// Question is the path to examine. Each side is a container name or ID, an address, or "host". To may also be a DNS
// name.
type Question struct {
	From, To string
	Port     uint16 // the destination port, or 0 for a ping
	UDP      bool   // whether Port is a UDP port
	IPv6     bool   // whether to prefer IPv6 between dual-stack containers

	resolved   netip.Addr // the address of To, if the sender has looked it up
	behindPort bool       // whether the receiver is the container behind a published port
	retried    bool       // whether this is the second attempt, after an inconclusive first one
}

// Parse parses the two arguments FROM and TO[:PORT[/udp]].
func Parse(from, to string) (Question, error) {
	rest, udp := strings.CutSuffix(strings.TrimSuffix(to, "/tcp"), "/udp")
	q := Question{From: from, UDP: udp}
	hasPort := udp
	if a, err := netip.ParseAddr(strings.Trim(rest, "[]")); err == nil { // the colons of an IPv6 address do not start a port
		q.To = a.String()
	} else if a, err := netip.ParseAddrPort(rest); err == nil {
		q.To, q.Port, hasPort = a.Addr().String(), a.Port(), true
	} else if name, port, ok := strings.Cut(rest, ":"); ok {
		if n, err := strconv.ParseUint(port, 10, 16); err == nil {
			q.Port = uint16(n)
		}
		q.To, hasPort = name, true
	} else {
		q.To = rest
	}
	if q.To == "" || hasPort && q.Port == 0 {
		return Question{}, fmt.Errorf("%s: not a container, site or address with a port; write NAME:80, NAME:53/udp, 10.0.0.2:80 or [fd00::2]:80", to)
	}
	return q, nil
}

// errNoContainer means that no container has the given name.
var errNoContainer = errors.New("no such container")

// resolveReceiver is resolveSide for the receiver. If the sender has not resolved a dotted name that matches no
// container, this host looks it up, unless the sender's DNS queries must go through an egress gateway.
func resolveReceiver(ctx context.Context, e *engine.Engine, q Question, tunneled bool) (Side, *engine.Container, error) {
	word, name := q.To, dnsName(q.To)
	if q.resolved.IsValid() {
		return resolveNamed(e, name, q.resolved)
	}
	s, c, err := resolveSide(e, word)
	if !errors.Is(err, errNoContainer) || !strings.Contains(name, ".") || !allowlist.IsName(name) {
		return s, c, err
	}
	if tunneled {
		return s, nil, fmt.Errorf("%s: %w, and this host would look the name up past the sender's egress gateway; give an address", word, errNoContainer)
	}
	list, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name+".")
	if err != nil {
		return s, nil, fmt.Errorf("%s: %w, and this host finds no address for the name: %w", word, errNoContainer, err)
	}
	a := list[0].Unmap()
	if i := slices.IndexFunc(list, func(a netip.Addr) bool { return a.Unmap().Is6() == q.IPv6 }); i >= 0 {
		a = list[i].Unmap()
	}
	return resolveNamed(e, name, a)
}

// dnsName returns a name in lower case and without the final dot.
func dnsName(word string) string { return strings.TrimSuffix(strings.ToLower(word), ".") }

// resolveNamed is resolveSide for the address of a DNS name.
func resolveNamed(e *engine.Engine, name string, a netip.Addr) (Side, *engine.Container, error) {
	s, c, err := resolveSide(e, a.String())
	if s.Kind == Address {
		s.Name, s.Named = name, true
	}
	return s, c, err
}

// resolveSide resolves an argument to this host, a container or an address.
func resolveSide(e *engine.Engine, word string) (Side, *engine.Container, error) {
	addr, err := netip.ParseAddr(word)
	addr = addr.Unmap()
	if word == "host" {
		return Side{Kind: ThisHost, Name: "host", Named: true}, nil, nil
	}
	var found []*engine.Container
	for i, c := range e.Containers {
		if c.Name == word {
			found = []*engine.Container{&e.Containers[i]}
			break
		}
		match := err != nil && (c.Service == word || len(word) >= 4 && strings.HasPrefix(c.ID, word))
		for _, ep := range c.Endpoints {
			match = match || err == nil && (ep.IPv4 == addr || ep.IPv6 == addr)
		}
		if match {
			found = append(found, &e.Containers[i])
		}
	}
	var names []string
	for _, c := range found {
		names = append(names, c.Name)
	}
	switch {
	case len(found) > 1 && err == nil:
		return Side{}, nil, fmt.Errorf("%s: containers %s have this address; write a name", word, strings.Join(names, " and "))
	case len(found) > 1:
		return Side{}, nil, fmt.Errorf("%s: stands for %s; write the container's name", word, strings.Join(names, " and "))
	case len(found) == 1:
		side := containerSide(e, found[0])
		side.Named, side.Addr = err != nil, addr
		return side, found[0], nil
	case err == nil:
		return Side{Kind: Address, Name: addr.String(), Addr: addr}, nil, nil
	}
	return Side{}, nil, fmt.Errorf("%s: %w; `docker ps -a` lists names; for this host write \"host\", "+
		"for everything else an IP address or, as the receiver, a name with a dot", word, errNoContainer)
}

// containerSide returns a container as a side that the user has named.
func containerSide(e *engine.Engine, c *engine.Container) Side {
	s := Side{Kind: Container, Name: c.Name, Named: true, State: c.State.Status, Endpoints: c.Endpoints}
	s.project = c.Project.Name
	s.detachedService = s.project != "" && c.Detached()
	if IsSidecar(*c) {
		owner, _ := NamespaceOwner(e, *c)
		s.owner = &owner
	}
	isNamesake := func(other engine.Container) bool {
		return other.Name == c.Service || other.Service == c.Service && other.ID != c.ID
	}
	if !slices.ContainsFunc(e.Containers, isNamesake) {
		s.alias = c.Service
	}
	return s
}

// isStopped reports whether the side is a container that does not run.
func (s Side) isStopped() bool { return s.Kind == Container && s.State != "running" }

// publishesPorts reports whether an inspected container has -p or -P.
func publishesPorts(c engine.Container) bool {
	return len(c.HostConfig.PortBindings) > 0 || c.HostConfig.PublishAllPorts
}
