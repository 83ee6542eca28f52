package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/docker/go-plugins-helpers/ipam"
	"github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/ipam/space"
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

// restorePools restores the pools of another driver's network.
func (r *Restorer) restorePools(ctx context.Context, d Driver, n Network) (res Result, err error) {
	if res.Pools = n.Pools; res.Pools == nil {
		there := false
		for _, s := range n.IPAM.Config {
			p, err := netip.ParsePrefix(s.Subnet)
			if err != nil {
				return res, nil //nolint:nilerr // the subnet comes from a DHCP server, which supplies it again
			}
			there = there || d.HasPool(p)
		}
		if there { // its running containers may lack their addresses all the same
			res.Pools = n.pools()
		} else if res.Pools, err = r.create(ctx, n); err != nil {
			return res, err
		}
		res.Created = !there
	}
	for _, c := range n.Containers {
		if hasAddresses(d, n, c) {
			continue
		}
		if err := r.requestAddresses(ctx, c, res.Pools); err != nil {
			res.Failed = append(res.Failed, c.failed(err))
			continue
		}
		res.Running++
	}
	return res, nil
}

// hasAddresses reports whether all addresses of a container have a record.
func hasAddresses(d Driver, n Network, c Container) bool {
	return !slices.ContainsFunc(c.addrs(), func(a netip.Prefix) bool {
		return !slices.ContainsFunc(n.IPAM.Config, func(s engine.Subnet) bool {
			p, err := netip.ParsePrefix(s.Subnet)
			return err == nil && d.HasAddress(p, a.Addr())
		})
	})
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

// requestPool makes the calls for one subnet whose addresses weft assigns, and returns the pool's ID.
func (r *Restorer) requestPool(ctx context.Context, n Network, s engine.Subnet, v6, skips bool, undo *[]func(context.Context) error) (id string, data *network.IPAMData, err error) {
	req := ipam.RequestPoolRequest{AddressSpace: space.Local, Pool: s.Subnet, SubPool: s.IPRange, Options: n.IPAM.Options, V6: v6}
	if n.Scope == "global" { // of an engine without a swarm
		req.AddressSpace = space.Global
	}
	var p ipam.RequestPoolResponse
	if err := r.Call(ctx, plugin.PathRequestPool, req, &p); err != nil {
		return "", nil, err
	}
	*undo = append(*undo, func(ctx context.Context) error {
		return r.Call(ctx, plugin.PathReleasePool, ipam.ReleasePoolRequest{PoolID: p.PoolID}, &struct{}{})
	})
	data = &network.IPAMData{AddressSpace: req.AddressSpace, Pool: p.Pool, Gateway: p.Data[plugin.RequestAddressGateway]}
	if s.Gateway != "" || data.Gateway == "" && !skips {
		if data.Gateway, err = r.requestAddress(ctx, p.PoolID, s.Gateway, map[string]string{plugin.OptionRequestAddressType: plugin.RequestAddressGateway}); err != nil {
			return "", nil, err
		}
	}
	for name, a := range s.AuxiliaryAddresses {
		if a, err = r.requestAddress(ctx, p.PoolID, a, nil); err != nil {
			return "", nil, err
		}
		if data.AuxAddresses == nil {
			data.AuxAddresses = map[string]any{}
		}
		data.AuxAddresses[name] = a
	}
	return p.PoolID, data, nil
}

// requestAddress requests one address.
func (r *Restorer) requestAddress(ctx context.Context, pool, address string, options map[string]string) (string, error) {
	var a ipam.RequestAddressResponse
	err := r.Call(ctx, plugin.PathRequestAddress, ipam.RequestAddressRequest{PoolID: pool, Address: address, Options: options}, &a)
	return a.Address, err
}

// foreignIPAMData returns what another IPAM driver has assigned. If the network's settings have no gateway, it
// assumes the first address, as Docker's own driver does.
func foreignIPAMData(s engine.Subnet, skips bool) (*network.IPAMData, error) {
	subnet, err := netip.ParsePrefix(s.Subnet)
	if err != nil {
		return nil, fmt.Errorf("subnet %q: not a subnet", s.Subnet)
	}
	data := &network.IPAMData{Pool: s.Subnet}
	if subnet.Bits() == 0 { // of the null driver, which assigns nothing
		return data, nil
	}
	if s.Gateway == "" && !skips {
		first := subnet.Masked().Addr()
		if p, err := netip.ParsePrefix(s.IPRange); err == nil {
			first = cmp.Or(p.Masked().Addr(), first)
		}
		if first == subnet.Masked().Addr() {
			first = first.Next()
		}
		s.Gateway = first.String()
	}
	mask := func(a string) string { return fmt.Sprintf("%s/%d", a, subnet.Bits()) }
	if s.Gateway != "" {
		data.Gateway = mask(s.Gateway)
	}
	for name, a := range s.AuxiliaryAddresses {
		if data.AuxAddresses == nil {
			data.AuxAddresses = map[string]any{}
		}
		data.AuxAddresses[name] = mask(a)
	}
	return data, nil
}

// subnet returns the subnet to request. The engine stores only 0.0.0.0/0 if a DHCP server supplied the subnet, and
// only 0.0.0.0/26 if the user asked for any subnet of that size; a running container's address then shows the real
// one.
func (n Network) subnet(s string) string {
	p, err := netip.ParsePrefix(s)
	if err != nil || !p.Addr().IsUnspecified() || n.IPAM.Driver != n.Plugin {
		return s
	}
	for _, c := range n.Containers {
		for _, a := range c.addrs() {
			if a.Addr().Is4() == p.Addr().Is4() {
				return a.Masked().String()
			}
		}
	}
	if p.Bits() == 0 {
		return ""
	}
	return s
}

// gateway returns the gateway that a running container uses in a subnet, because the engine does not report which
// one the IPAM chose. It skips auxiliary addresses, which containers may use as their router (DefaultGatewayIPv4).
func (n Network) gateway(s engine.Subnet) string {
	p, err := netip.ParsePrefix(s.Subnet)
	auxiliary := slices.Collect(maps.Values(s.AuxiliaryAddresses))
	for _, c := range n.Containers {
		for _, g := range []string{c.Gateway4, c.Gateway6} {
			if a, gerr := netip.ParseAddr(g); err == nil && gerr == nil && p.Contains(a) && !slices.Contains(auxiliary, g) {
				return g
			}
		}
	}
	return ""
}

// pools returns the IDs of the pools of a network that exists, if this host alone assigns their addresses.
func (n Network) pools() (list []string) {
	if n.IPAM.Driver != n.Plugin || n.Scope == "global" || n.IPAM.Options["dhcp"] != "" || n.IPAM.Options["space"] != "" {
		return nil
	}
	for _, s := range n.IPAM.Config {
		id := space.ID{Pool: space.Pool{Space: space.Local}}
		id.Prefix, _ = netip.ParsePrefix(s.Subnet)
		id.Sub, _ = netip.ParsePrefix(s.IPRange)
		if id.Validate() == nil {
			list = append(list, id.String())
		}
	}
	return list
}

// addrs returns the container's addresses on the network.
func (c Container) addrs() (list []netip.Prefix) {
	for a, bits := range map[netip.Addr]int{c.IPv4: c.Bits4, c.IPv6: c.Bits6} {
		if a.IsValid() {
			list = append(list, netip.PrefixFrom(a, bits))
		}
	}
	return list
}

// defaultAntispoofEndpoints returns the endpoints without their own antispoof option, which follow the network's
// setting.
func (n Network) defaultAntispoofEndpoints() (endpoints []string) {
	for _, c := range n.Containers {
		if c.DriverOpts["antispoof"] == "" {
			endpoints = append(endpoints, c.ID)
		}
	}
	return endpoints
}

// options returns the options with which the engine creates the endpoint and publishes its ports.
func (c Container) options() plugin.ContainerOptions {
	options := plugin.ContainerOptions{plugin.OptionPortMap: c.Ports}
	for name, value := range c.DriverOpts {
		options[name] = value
	}
	return options
}

// failed returns the message, with a remedy, for a container that was not restored.
func (c Container) failed(err error) string {
	if c.Clash != "" {
		return c.Clash
	}
	return fmt.Sprintf("container %s: %v; it runs on; repeat this command, or type docker restart %[1]s", c.Name, err)
}

// adopt requests a running container's addresses, and has the driver recreate its endpoint record.
func (r *Restorer) adopt(ctx context.Context, d Driver, n Network, c Container, options plugin.ContainerOptions, pools []string) error {
	req := plugin.CreateEndpointRequest{NetworkID: n.ID, EndpointID: c.ID, Interface: &network.EndpointInterface{MacAddress: c.MAC}, Options: options}
	var addrs []netip.Addr
	for _, p := range c.addrs() {
		addrs = append(addrs, p.Addr())
		if p.Addr().Is4() {
			req.Interface.Address = p.String()
		} else {
			req.Interface.AddressIPv6 = p.String()
		}
	}
	d.MarkProbed(n.ID, addrs)
	if err := r.requestAddresses(ctx, c, pools); err != nil {
		return err // before Adopt: a retry skips endpoints that have a record
	}
	return d.Adopt(ctx, req, c.Sandbox)
}

// requestAddresses requests the addresses that a running container has.
func (r *Restorer) requestAddresses(ctx context.Context, c Container, pools []string) error {
	var errs []error
	for _, a := range c.addrs() {
		options := map[string]string{}
		if c.Named {
			options[plugin.OptionEndpointName] = c.Name
		}
		if !c.isStatic(a.Addr()) {
			options[plugin.OptionChosen] = ""
		}
		for _, pool := range pools {
			if id, err := space.Parse(pool); err == nil && id.Prefix.Contains(a.Addr()) {
				_, err := r.requestAddress(ctx, pool, a.Addr().String(), options)
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}
