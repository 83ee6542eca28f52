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

	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/plugin"
)

// Network is a network as the engine has it, with its running containers.
type Network struct {
	engine.Network
	Plugin     string // the name that the plugin has in the engine
	Containers []Container
	Pools      []string // the pool IDs from an earlier Result, if this request adds containers to the same network
	More       bool     `json:",omitempty"` // whether another request follows, with more containers of this network
}

// Container is a running container's endpoint on the network.
type Container struct {
	Name    string
	Sandbox string
	// Named is set if the engine sends container names to IPAM drivers.
	Named bool
	// Exit is set if this endpoint has the container's default route, and therefore serves the container's published
	// ports.
	Exit  bool
	Ports []engine.Port
	// Clash says what to do about another running container with the same address, "" if there is none.
	Clash string
	// AutoRemove is set if the container has --rm.
	AutoRemove bool
	engine.Endpoint
}

// Result is the outcome of restoring a network.
type Result struct {
	Created bool     // whether the plugin had lost the network, so that it was created again
	Pools   []string // the IDs of the network's pools
	Running int      // the number of restored containers
	Failed  []string // one line for each container that was not restored, or lacks some ports
	Changed []string // one line for each renumbered published port, and for a parent that may have changed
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
	// Driver returns access to the records of networks and endpoints, and to the pools of a tenant, or an error until the
	// plugin serves.
	Driver func(tenant string) (Driver, error)
	// NotePool, if set, is called with the subnet of each restored pool that weft may have chosen.
	NotePool func(ctx context.Context, subnet netip.Prefix) error

	// HostName selects this host's value in options that list per-host values.
	HostName string

	mu sync.Mutex // mu is held while a network is restored: two attempts would find each other's addresses in use
	// unfinished has the IDs of networks whose creation has failed. Some of their pools may exist.
	unfinished map[string]bool
	// granted maps each requested address to its endpoint, until the container is restored. The IPAM would refuse a
	// second request.
	granted map[poolAddress]string
}

// poolAddress is an address together with the ID of its pool.
type poolAddress struct {
	pool    string
	address netip.Addr
}

// Driver has the records of networks and endpoints.
type Driver interface {
	Has(network, endpoint string) bool
	HasPool(subnet netip.Prefix) bool
	HasAddress(subnet netip.Prefix, a netip.Addr) bool
	// LostItsEndpoint reports whether an address is still assigned, and only the record of its endpoint was lost.
	LostItsEndpoint(poolID string, a netip.Prefix) bool
	// PoolID returns the ID that an earlier request for the pool got. inUse lists the addresses of the network's
	// containers.
	PoolID(req ipam.RequestPoolRequest, inUse []netip.Addr) (string, error)
	// BeginRestore keeps repair from removing the objects of containers that have no record yet, until EndRestore.
	BeginRestore()
	EndRestore()
	Expect(subnet netip.Prefix)
	MarkProbed(network string, addrs []netip.Addr)
	// Unchecked reports whether running containers with these endpoints may use any source address. Uncheck turns
	// the source address check off for their whole network.
	Unchecked(ctx context.Context, endpoints []string) (bool, error)
	Uncheck(ctx context.Context, network string) error
	Adopt(ctx context.Context, req plugin.CreateEndpointRequest, sandbox string, hasGateway bool) error
	AdoptGateway(ctx context.Context, network, endpoint string, gateway netip.Addr) error
	// Publish opens the ports in the options that are still closed, and returns a line for each renumbered port. exit
	// is set if this endpoint has the container's default route.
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
	d, err := r.Driver(n.tenant())
	if err != nil {
		return res, err
	}
	if r.granted == nil {
		r.unfinished, r.granted = map[string]bool{}, map[poolAddress]string{}
	}
	n = n.withIPv6Placeholder()
	if n.Driver != n.Plugin {
		return r.restorePools(ctx, d, n)
	}
	d.BeginRestore()
	res, err = r.restoreRecords(ctx, d, n)
	if err != nil || !n.More {
		d.EndRestore()
	}
	if err == nil && (res.Created || res.Running > 0) {
		_, _ = d.Reconcile(ctx) // Reconcile updates which kernel objects have a record; its next run reports any error again
	}
	return res, err
}

// restoreRecords rebuilds the missing records of a network of weft's driver, and of its containers.
func (r *Restorer) restoreRecords(ctx context.Context, d Driver, n Network) (res Result, err error) {
	res.Pools = n.Pools
	res.Created = !d.Has(n.ID, "")
	if res.Created {
		unchecked, err := d.Unchecked(ctx, n.defaultAntispoofEndpoints()) // check before the network is created, which may replace the kernel's rules
		if err != nil {
			return res, err
		}
		n.Options = n.optionsAsCreated(r.HostName)
		if res.Pools, err = r.create(ctx, d, n); err != nil {
			return res, err
		}
		if inexact, ok := input.FindInexactHost(n.Options["parent"], r.HostName); ok && n.Scope != "swarm" {
			res.Changed = append(res.Changed, fmt.Sprintf("option parent: %q is taken for this host, so the parent is %s if that exists; "+
				"an earlier release chose %s",
				inexact.Host, inexact.Value, inexact.Others))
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
		if res.Pools == nil {
			if res.Pools, err = n.poolIDs(d); err != nil {
				return res, err
			}
		}
		d.BeginRestore() // extends its time limit
		options := c.options()
		if err := r.adopt(ctx, d, n, c, options, res.Pools); err != nil {
			res.Failed = append(res.Failed, c.failed(err))
			continue
		}
		res.Running++
		gateway, _ := netip.ParseAddr(c.Gateway4) // A container may have none.
		if err := d.AdoptGateway(ctx, n.ID, c.ID, gateway); err != nil {
			res.Failed = append(res.Failed, fmt.Sprintf("container %s: %v; %s", c.Name, err, c.restartAdvice("then type ")))
		}
		changed, err := d.Publish(ctx, plugin.ProgramExternalRequest{NetworkID: n.ID, EndpointID: c.ID, Options: options}, c.Exit)
		if err != nil {
			res.Failed = append(res.Failed, fmt.Sprintf("container %s: %v; the container runs on without its ports that were closed; %s",
				c.Name, err, c.restartAdvice("then type ")))
		}
		for _, line := range changed {
			res.Changed = append(res.Changed, fmt.Sprintf("container %s: %s", c.Name, line))
		}
	}
	return res, nil
}

// create makes the calls of an engine that creates the network, and returns the IDs of its pools.
func (r *Restorer) create(ctx context.Context, d Driver, n Network) (pools []string, err error) {
	ctx = allocation.WithTenant(ctx, n.tenant())
	if len(n.Containers) > 0 {
		ctx = plugin.WithRunningContainers(ctx)
	}
	for _, subnet := range n.subnets() {
		d.Expect(subnet)
	}
	options := map[string]any{plugin.OptionEnableIPv6: n.EnableIPv6, plugin.OptionGeneric: n.Options, plugin.OptionRestored: true}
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
		if err == nil {
			delete(r.unfinished, n.ID)
			return
		}
		r.unfinished[n.ID] = true
		for _, f := range slices.Backward(undo) {
			err = errors.Join(err, f(context.WithoutCancel(ctx)))
		}
	}()
	req := network.CreateNetworkRequest{NetworkID: n.ID, Options: options}
	for _, s := range n.IPAM.Config {
		v6 := strings.Contains(s.Subnet, ":")
		s.Gateway, _, _ = strings.Cut(s.Gateway, "/") // Docker 20.10 adds the mask to an IPv6 gateway that the IPAM chose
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
			// The running containers use the subnet's gateway as their router, so the release that created the network
			// must have ignored this auxiliary address.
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
