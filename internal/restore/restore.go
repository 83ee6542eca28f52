package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/docker/go-plugins-helpers/ipam"
	"github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// Network is a network as the engine has it, with its running containers.
type Network struct {
	engine.Network
	Plugin     string // the name that the plugin has in the engine
	Containers []Container
	Pools      []string // of an earlier Result, for the same network with more containers
}

// Container is a running container's endpoint on the network.
type Container struct {
	Name    string
	Sandbox string
	// Named is set if the engine sends container names to IPAM drivers.
	Named bool
	// Exit is set if this endpoint has the container's default route, and therefore its published ports.
	Exit  bool
	Ports []engine.Port
	// Clash says what to do about another running container with the same address, "" if there is none.
	Clash string
	engine.Endpoint
}

// Result is the outcome of restoring a network.
type Result struct {
	Created bool     // the plugin had lost the network
	Pools   []string // the IDs of its pools
	Running int      // containers that are restored
	Failed  []string // one line for each one that is not, or not with all its ports
	Changed []string // one line for each published port that has another number
}

// Add adds the result for more containers of the same network.
func (r *Result) Add(o Result) {
	r.Created, r.Pools = r.Created || o.Created, o.Pools
	r.Running, r.Failed, r.Changed = r.Running+o.Running, append(r.Failed, o.Failed...), append(r.Changed, o.Changed...)
}

// Restorer replays the engine's calls.
type Restorer struct {
	// Call makes a call as the engine would.
	Call func(ctx context.Context, path string, req, resp any) error
	// Driver returns the records of networks and endpoints, or an error before the plugin serves.
	Driver func() (Driver, error)

	mu sync.Mutex // held while a network is restored: two attempts would find each other's addresses in use
}

// Driver has the records of networks and endpoints.
type Driver interface {
	Has(network, endpoint string) bool
	HasPool(subnet netip.Prefix) bool
	HasAddress(subnet netip.Prefix, a netip.Addr) bool
	Expect(subnet netip.Prefix)
	MarkProbed(network string, addrs []netip.Addr)
	// Unchecked reports whether running containers with these endpoints may use any source address. Uncheck turns
	// the source address check off for their whole network.
	Unchecked(ctx context.Context, endpoints []string) (bool, error)
	Uncheck(ctx context.Context, network string) error
	Adopt(ctx context.Context, req plugin.CreateEndpointRequest, sandbox string) error
	// Publish opens the ports in the options that are still closed, and returns a line for each renumbered one.
	// exit is set if this endpoint has the container's default route.
	Publish(ctx context.Context, req plugin.ProgramExternalRequest, exit bool) (changed []string, err error)
	Reconcile(context.Context) (changed []string, err error)
}

// Answer restores the network in a request, and returns a [Result]. It skips known networks and endpoints, so it
// may be repeated.
func (r *Restorer) Answer(ctx context.Context, body []byte) (any, error) {
	var n Network
	if err := json.Unmarshal(body, &n); err != nil {
		return nil, fmt.Errorf("decode: %w", err)
	}
	return r.Network(ctx, n)
}

// Network restores one network.
func (r *Restorer) Network(ctx context.Context, n Network) (res Result, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	d, err := r.Driver()
	if err != nil {
		return res, err
	}
	if n.Driver != n.Plugin {
		return r.restorePools(ctx, d, n)
	}
	if res.Pools = n.Pools; res.Pools == nil {
		res.Pools = n.pools()
	}
	if res.Created = !d.Has(n.ID, ""); res.Created {
		for _, s := range n.IPAM.Config {
			if p, err := netip.ParsePrefix(s.Subnet); err == nil {
				d.Expect(p)
			}
		}
		unchecked, err := d.Unchecked(ctx, n.defaultAntispoofEndpoints()) // creation may replace what the kernel has
		if err != nil {
			return res, err
		}
		if res.Pools, err = r.create(ctx, n); err != nil {
			return res, err
		}
		if unchecked {
			if err := d.Uncheck(ctx, n.ID); err != nil {
				return res, err
			}
		}
	}
	for _, c := range n.Containers {
		if d.Has(n.ID, c.ID) {
			continue
		}
		options := c.options()
		if err := r.adopt(ctx, d, n, c, options, res.Pools); err != nil {
			res.Failed = append(res.Failed, c.failed(err))
			continue
		}
		res.Running++
		changed, err := d.Publish(ctx, plugin.ProgramExternalRequest{NetworkID: n.ID, EndpointID: c.ID, Options: options}, c.Exit)
		if err != nil {
			res.Failed = append(res.Failed, fmt.Sprintf("container %s: %v; the container runs on without its ports that were closed; then type docker restart %[1]s", c.Name, err))
		}
		for _, line := range changed {
			res.Changed = append(res.Changed, fmt.Sprintf("container %s: %s", c.Name, line))
		}
	}
	if res.Created || res.Running > 0 {
		_, _ = d.Reconcile(ctx) // finds out which objects have a record now; its next run repeats an error
	}
	return res, nil
}

// create makes the calls of an engine that creates the network, and returns the IDs of its pools.
func (r *Restorer) create(ctx context.Context, n Network) (pools []string, err error) {
	options := map[string]any{plugin.OptionEnableIPv6: n.EnableIPv6, plugin.OptionGeneric: n.Options}
	if n.Options == nil {
		options[plugin.OptionGeneric] = map[string]string{}
	}
	if n.Internal {
		options[plugin.OptionInternal] = true
	}
	var skip plugin.GwAllocCheckResponse
	if n.EnableIPv4 != nil {
		options[plugin.OptionEnableIPv4] = *n.EnableIPv4
		if err := r.Call(ctx, plugin.PathGwAllocCheck, plugin.GwAllocCheckRequest{Options: options}, &skip); err != nil {
			return nil, err
		}
	}
	var undo []func(context.Context) error
	defer func() {
		if err != nil {
			for _, f := range slices.Backward(undo) {
				err = errors.Join(err, f(context.WithoutCancel(ctx)))
			}
		}
	}()
	req := network.CreateNetworkRequest{NetworkID: n.ID, Options: options}
	for _, s := range n.IPAM.Config {
		v6 := strings.Contains(s.Subnet, ":")
		used := n.gateway(s)
		s.Subnet, s.Gateway = n.subnet(s.Subnet), cmp.Or(s.Gateway, used)
		skips := s.Gateway == "" && (v6 && skip.SkipIPv6 || !v6 && skip.SkipIPv4)
		var data *network.IPAMData
		if n.IPAM.Driver == n.Plugin {
			var id string
			id, data, err = r.requestPool(ctx, n, s, v6, skips, &undo)
			pools = append(pools, id)
		} else {
			data, err = foreignIPAMData(s, skips)
		}
		if err != nil {
			return nil, err
		}
		for _, name := range []string{"DefaultGatewayIPv4", "DefaultGatewayIPv6"} {
			// Its containers route via the gateway, so the release that created the network ignored this name.
			if a, ok := data.AuxAddresses[name]; ok && used != "" {
				delete(data.AuxAddresses, name)
				data.AuxAddresses[name+", not in use"] = a
			}
		}
		if v6 {
			req.IPv6Data = append(req.IPv6Data, data)
		} else {
			req.IPv4Data = append(req.IPv4Data, data)
		}
	}
	if n.Driver != n.Plugin {
		return pools, nil
	}
	return pools, r.Call(ctx, plugin.PathCreateNetwork, req, &struct{}{})
}

// requestAddress requests one address.
func (r *Restorer) requestAddress(ctx context.Context, pool, address string, options map[string]string) (string, error) {
	var a ipam.RequestAddressResponse
	err := r.Call(ctx, plugin.PathRequestAddress, ipam.RequestAddressRequest{PoolID: pool, Address: address, Options: options}, &a)
	return a.Address, err
}
