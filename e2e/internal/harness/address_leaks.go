//go:build e2e

package harness

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
	addressspace "github.com/weftnet/weft/ipam/space"
)

// EngineNetwork has the fields of an engine's network that tests use.
type EngineNetwork struct {
	ID     string `json:"Id"`
	Name   string
	Scope  string
	Driver string
	IPAM   struct {
		Driver string
		Config []struct {
			Subnet, Gateway string
			Aux             map[string]string `json:"AuxiliaryAddresses"`
		}
		Options map[string]string
	}
	Containers map[string]struct{ IPv4Address, IPv6Address string }
}

// held returns the addresses that the engine has from a plugin, by subnet: those of containers,
// gateways and others. It is nil for subnets that a swarm allocates, because the swarm's leader
// releases them; if the leader changes, later or never. routers has the gateways of networks with DHCP.
func (e *Engine) held() (has map[string][]string, routers []string, err error) {
	var all []EngineNetwork
	if err := e.Get("/networks", &all); err != nil {
		return nil, nil, err
	}
	has = map[string][]string{}
	var swarm []string
	for _, n := range all {
		if n.IPAM.Driver != e.Plugin+":latest" {
			continue
		}
		if n.Scope == "swarm" {
			for _, c := range n.IPAM.Config {
				swarm = append(swarm, c.Subnet)
			}
			continue
		}
		if err := e.Get("/networks/"+n.ID, &n); err != nil {
			return nil, nil, err
		}
		tenant := n.IPAM.Options["tenant"] // a tenant's subnets are listed after its name
		var addrs []string
		for _, c := range n.IPAM.Config {
			for _, a := range c.Aux {
				addrs = append(addrs, a)
			}
			if c.Gateway != "" {
				addrs = append(addrs, c.Gateway)
			}
			if n.IPAM.Options["dhcp"] != "" {
				routers = append(routers, c.Gateway)
			}
			has[tenant+c.Subnet] = append(has[tenant+c.Subnet], "") // Record the subnet even if it has no addresses.
		}
		for _, c := range n.Containers {
			addrs = append(addrs, c.IPv4Address, c.IPv6Address)
		}
		for _, a := range addrs {
			a, _, _ = strings.Cut(a, "/")
			ip, err := netip.ParseAddr(a)
			if err != nil {
				continue // The container has no address of this family.
			}
			for _, c := range n.IPAM.Config {
				if netip.MustParsePrefix(c.Subnet).Contains(ip) {
					has[tenant+c.Subnet] = append(has[tenant+c.Subnet], ip.String())
				}
			}
		}
	}
	for subnet, addrs := range has {
		slices.Sort(addrs)
		has[subnet] = slices.DeleteFunc(slices.Compact(addrs), func(a string) bool { return a == "" })
	}
	for _, subnet := range swarm {
		has[subnet] = nil
	}
	return has, routers, nil
}

// leaks returns how many addresses each plugin counts as used that have no owner, and describes the
// differences.
func (e *Engine) leaks(tb testing.TB) (n int, err error) {
	tb.Helper()
	for _, p := range e.plugins(tb) {
		has, routers, err2 := p.held()
		s, err3 := p.Status()
		if err := errors.Join(err2, err3); err != nil {
			return n, err
		}
		for _, x := range s.Pools {
			addrs, ok := has[addressspace.TenantOf(x.Space)+x.Pool]
			if x.Space == "weft-global" || ok && addrs == nil {
				continue
			}
			// For most DHCP networks, the engine has 0.0.0.0/0 instead of their subnet, and for some of an address server.
			if has["0.0.0.0/0"] != nil && !ok && (x.DHCP != nil || x.Server != nil) {
				continue
			}
			if !ok {
				n += x.Used
				err = errors.Join(err, fmt.Errorf("%s: the engine has no network with pool %s, of which %d addresses are in use", e.Name, x.Pool, x.Used))
				continue
			}
			// The engine does not show a gateway that no one configured. In a shared space,
			// the gateway belongs to all hosts.
			addrs = slices.DeleteFunc(slices.Clone(addrs), func(a string) bool { return a == x.Gateway })
			if x.Gateway != "" && x.UsedByAll == 0 {
				addrs = append(addrs, x.Gateway)
			}
			if x.DHCP == nil && x.Gateway == "" { // The subnet's gateway may be that of another network.
				addrs = slices.DeleteFunc(addrs, func(a string) bool { return slices.Contains(routers, a) })
			}
			if x.Server != nil { // Its IPv6 gateway may be the subnet's own address or link-local, which the pool does not count.
				addrs = slices.DeleteFunc(addrs, func(a string) bool { return strings.HasPrefix(x.Pool, a+"/") || strings.HasPrefix(a, "fe80:") })
			}
			// With DHCP, the gateway is the router's address, which is not leased and not counted as used.
			if x.DHCP != nil && x.Used == len(addrs)-1 && len(x.DHCP.Leases)+s.countStatic(x, addrs, routers) == x.Used {
				continue
			}
			if x.Used != len(addrs) {
				n += x.Used - len(addrs)
				err = errors.Join(err, fmt.Errorf("%s: %d addresses of pool %s are in use, the engine knows %d: %v", e.Name, x.Used, x.Pool, len(addrs), addrs))
			}
		}
	}
	return n, err
}

// countStatic returns how many addresses of a DHCP pool have no lease because they are in a static range.
func (s Status) countStatic(x pool, addrs, routers []string) (n int) {
	for _, text := range addrs {
		isLeased := slices.ContainsFunc(x.DHCP.Leases, func(l struct{ Address string }) bool { return l.Address == text })
		if !isLeased && !slices.Contains(routers, text) && s.isStatic(netip.MustParseAddr(text)) {
			n++
		}
	}
	return n
}

func (s Status) isStatic(a netip.Addr) bool {
	for _, r := range s.StaticRanges {
		ends := strings.Split(r.Range, "-")
		first, last := netip.MustParseAddr(ends[0]), netip.MustParseAddr(ends[len(ends)-1])
		if !a.Less(first) && !last.Less(a) {
			return true
		}
	}
	return false
}

// CheckAddresses waits until each used address has an owner. This takes seconds or, after the
// plugin was killed, the documented two minutes.
func (e *Engine) CheckAddresses(tb testing.TB) {
	tb.Helper()
	e.seen.mu.Lock()
	killed := e.seen.killed
	e.seen.mu.Unlock()
	poll := waittest.Poll
	if !killed.IsZero() {
		poll = pollLong
	}
	start, most := time.Now(), 0
	err := poll(func() error {
		n, err := e.leaks(tb)
		most = max(most, n)
		return err
	})
	if err != nil {
		tb.Errorf("addresses leaked: %v", err)
	}
	if most > 0 && !killed.IsZero() {
		Note("%s: %d addresses were nobody's after a kill, none %v later", tb.Name(), most, time.Since(start).Round(time.Second))
	}
}
