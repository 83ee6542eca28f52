package compare

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/internal/plugin"
)

// pathTimeout is how long a path may take to answer. All are tried at once, so closed ones delay a move by this much.
const pathTimeout = time.Second

// errUnreachable means that a container has lost a path.
var errUnreachable = errors.New("no longer reaches")

// Path leads from a container to a sibling or to a DNS server. With neither, it leads to the container's gateway.
type Path struct {
	Network string     `json:"network"`
	IPv6    bool       `json:"ipv6,omitempty"`
	Sibling string     `json:"sibling,omitempty"` // a container's name
	Server  netip.Addr `json:"server,omitzero"`
}

// IsPath reports whether the probe tests a path from inside the container.
func (b Probe) IsPath() bool { return b.Path.Network != "" }

// pathProbes has each container on a network ping the next one and its gateway. One of them asks each DNS server.
func pathProbes(running []member, network string, before, after Networks) (list []Probe) {
	if closesOnPurpose(before[network], after[network]) {
		return nil
	}
	members := slices.DeleteFunc(slices.Clone(running), func(c member) bool { return !c.AttachedTo(network) })
	asked := map[netip.Addr]bool{}
	for i, c := range members {
		add := func(p Path) {
			p.Network = network
			list = append(list, Probe{Replica: c.Name, Path: p})
		}
		// A container that sets its own routes, as a VPN client does, may take any time to do so again.
		ownRoutes := c.service.ManagesRoutes || c.service.Privileged
		leavesHere := !ownRoutes && c.service.GatewayNetwork(before) == network && c.service.GatewayNetwork(after) == network
		for _, ipv6 := range []bool{false, true} {
			if !addressOn(c.Container, network, ipv6).IsValid() {
				continue
			}
			if len(members) > 1 {
				add(Path{IPv6: ipv6, Sibling: members[(i+1)%len(members)].Name})
			}
			if leavesHere {
				add(Path{IPv6: ipv6})
			}
		}
		if !leavesHere {
			continue
		}
		resolver, _ := stubresolver.ReadResolvConf(c.ResolvConfPath) // Without the file, it has no servers.
		for _, server := range resolver.OutsideServers() {
			if !asked[server] {
				asked[server] = true
				add(Path{IPv6: server.Is6(), Server: server})
			}
		}
	}
	return list
}

// closesOnPurpose reports whether a network gets settings that may close paths, such as enable_icc=false or a policy.
func closesOnPurpose(old, now Network) bool {
	now.Options = maps.Collect(maps.All(now.Options))
	for _, harmless := range []string{plugin.OptionHostIPv4, plugin.OptionHostIPv6, plugin.OptionHostBinding, "host_access"} {
		now.Options[harmless] = old.Options[harmless]
	}
	restrictsAnew := func(o optionspec.NetworkOption) bool {
		decides := o.Restricts || o.ClosesPorts || o.Update == optionspec.ByPolicySet || slices.Contains([]string{"dns", "names", "routes"}, o.Name)
		return decides && o.Name != "egress" && old.Options[o.Name] != now.Options[o.Name]
	}
	otherEgress := now.Egress() != old.Egress() && now.Egress() != "engine" && now.Egress() != "driver"
	return len(settingChanges(now.Name, old, now)) > 0 || otherEgress || slices.ContainsFunc(optionspec.NetworkOptions, restrictsAnew)
}

func addressOn(c engine.Container, network string, ipv6 bool) netip.Addr {
	if ipv6 {
		return c.Endpoint(network).IPv6
	}
	return c.Endpoint(network).IPv4
}

// try sends one ping or query from a container's network namespace, since an image may have no tools.
func (p Path) try(ctx context.Context, c, sibling engine.Container) error {
	if p.Sibling != "" && sibling.State.Status != "running" { // Its own probe tells whether it should run.
		return nil
	}
	ns, err := nettrace.Of(c.State.Pid)
	if err != nil {
		return fmt.Errorf("container %s: %w", c.Name, err)
	}
	defer ns.Close()
	switch {
	case p.Sibling != "" && !answersPing(ctx, ns, addressOn(sibling, p.Network, p.IPv6)):
		return fmt.Errorf("%s %w %s on %s", c.Name, errUnreachable, sibling.Name, p.Network)
	case p.Server.IsValid() && !stubresolver.Replies(ctx, p.Server, pathTimeout, ns.DialUDP):
		return fmt.Errorf("%s %w the DNS server %s", c.Name, errUnreachable, p.Server)
	case p.leadsToGateway() && !reachesGateway(ctx, ns, p.IPv6):
		return fmt.Errorf("%s %w its gateway on %s", c.Name, errUnreachable, p.Network)
	}
	return nil
}

func (p Path) leadsToGateway() bool { return p.Sibling == "" && !p.Server.IsValid() }

// reachesGateway pings the next hop of the default route.
func reachesGateway(ctx context.Context, ns *nettrace.Namespace, ipv6 bool) bool {
	to := outside[0]
	if ipv6 {
		to = outside[1]
	}
	view, err := ns.View(ctx, netip.Addr{}, to)
	if err != nil {
		return false
	}
	return answersPing(ctx, ns, view.Route.Via.WithZone(strconv.Itoa(view.Route.Link)))
}

func answersPing(ctx context.Context, ns *nettrace.Namespace, to netip.Addr) bool {
	if !to.IsValid() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, pathTimeout)
	defer cancel()
	// With the identifier of an earlier ping, a firewall would accept this one as part of an established connection.
	identifier := rand.N[uint16](1<<16-1) + 1
	outcome, _, err := ns.Send(ctx, nettrace.Probe{Proto: "icmp", To: to, Port: identifier})
	return err == nil && outcome == nettrace.Answered
}

// pathSummary says what the containers still reach.
func pathSummary(probes []Probe) []string {
	reached := map[string]bool{}
	for _, b := range probes {
		switch {
		case !b.IsPath():
		case b.Path.Sibling != "":
			reached["each other"] = true
		case b.Path.Server.IsValid():
			reached["the DNS server "+b.Path.Server.String()] = true
		default:
			reached["their gateway"] = true
		}
	}
	if len(reached) == 0 {
		return nil
	}
	return []string{"Containers reach as before: " + strings.Join(sortedKeys(reached), ", ")}
}
