package record

import (
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/allowlist"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// Via selects the container through which a network's traffic leaves. At most one field is set.
type Via struct {
	Group     string `json:",omitempty"`
	Container string `json:",omitempty"`
}

// Set reports whether traffic leaves through a container.
func (v Via) Set() bool { return v != Via{} }

// String returns the value of the option egress.
func (v Via) String() string {
	if v.Container != "" {
		return "container:" + v.Container
	}
	return "group:" + v.Group
}

// Selects reports whether a container with this name and these groups is the egress gateway.
func (v Via) Selects(name string, groups []string) bool {
	return v.Container != "" && v.Container == name || slices.Contains(groups, v.Group)
}

// ErrNameUnknown returns the error for egress=container:NAME if the engine does not send container names before
// containers start.
//
// Join gives every container but the egress gateway its routes, and weft never enters a container to take them back.
// With engine.source before Docker 29, the name arrives after Join, and the engine does not answer while it restores
// containers at boot. The egress gateway would already have routes into itself.
func (v Via) ErrNameUnknown() error {
	return fmt.Errorf("option egress=%s: needs Docker 29 or later and weft's IPAM, because names must be known before containers start; "+
		"create the network with -o egress=group:vpn, and give %s the endpoint option group=vpn", v, v.Container)
}

// containerName matches the names that Docker accepts.
var containerName = lazyregexp.New(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,254}$`)

func setEgress(s *settings, v string) error {
	kind, name, _ := strings.Cut(v, ":")
	name = strings.TrimSpace(name)
	switch input.Keyword(kind) {
	case "group":
		groups, err := policy.ParseGroups(name)
		if name == "" || len(groups) > 1 {
			return errors.New("name one group, as in egress=group:vpn")
		}
		if err != nil {
			return err
		}
		s.Via.Group = groups[0]
	case "container":
		if !containerName().MatchString(name) {
			return fmt.Errorf("%q is not the name of a container; write it as egress=container:vpn", Clip(name))
		}
		s.Via.Container = name
	default:
		s.Egress = Egress(input.Keyword(v))
		if !slices.Contains([]Egress{EgressDriver, EgressEngine, EgressNone}, s.Egress) {
			return notAChoice("a choice", v, []string{"driver", "engine", "none", "group:NAME", "container:NAME"})
		}
		return nil
	}
	s.Egress = EgressDriver // weft provides the gateway and publishes ports
	return nil
}

// checkVia rejects an egress gateway container unless the network has mode bridge and is not internal.
func checkVia(n Network) error {
	switch v := n.Options.Via; {
	case !v.Set():
	case n.Mode != ModeBridge:
		return fmt.Errorf("option egress=%s: belongs to mode bridge, not to mode %s; remove it, or use -o mode=bridge", v, n.Mode)
	case n.Internal:
		return fmt.Errorf("option egress=%s: conflicts with --internal, which allows no egress; remove one of the two", v)
	}
	return nil
}

// NoDefaultRoute reports whether containers get other routes instead of a default route. Without a default route, the
// engine does not forward a container's DNS queries from the host. With the plugin's setting DNS_DEFAULT_ROUTE,
// containers with --dns get both.
func (o Options) NoDefaultRoute() bool { return len(o.EgressAllow) > 0 || o.Via.Set() }

// GaveNoDefaultRoute reports whether an endpoint's container has no default route on the network, because of its options
// or its policy.
func (n Network) GaveNoDefaultRoute(e Endpoint) bool {
	return n.Options.NoDefaultRoute() || e.NoDefaultRoute
}

// RoutingTable returns the number of the routing table that belongs to the ID of a network or an endpoint. The number is
// a hash between 2^30 and 2^31, far above the tables that people choose.
func RoutingTable(id string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(id)) // writing to a hash never fails
	return 1<<30 | h.Sum32()>>2
}

// parseEgressAllow reads the option egress_allow, and checks that containers can have the groups that it names.
func parseEgressAllow(v string) (allowlist.List, error) {
	list, err := allowlist.Parse(v)
	if err != nil {
		return nil, err
	}
	for _, group := range list.Groups() {
		if _, err := policy.ParseGroups(group); err != nil {
			return nil, err
		}
	}
	return list, nil
}
