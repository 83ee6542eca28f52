package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/go-plugins-helpers/ipam"

	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/slaac"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// Capabilities is the response to GetCapabilities. weft needs no request replay, because its records survive restarts,
// and no MAC address: the engine would set it on the link, which ipvlan does not allow.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/network.go, createEndpoint.
var Capabilities = ipam.CapabilitiesResponse{}

// Spaces is the response to GetDefaultAddressSpaces.
var Spaces = ipam.AddressSpacesResponse{
	LocalDefaultAddressSpace:  space.Local,
	GlobalDefaultAddressSpace: space.Global,
}

// Register adds the handlers of the calls whose responses are not constant to m.
func (i *IPAM) Register(m *plugin.Mux) {
	plugin.Handle(m, plugin.PathRequestPool, i.RequestPool)
	plugin.Handle(m, plugin.PathReleasePool, i.ReleasePool)
	plugin.Handle(m, plugin.PathRequestAddress, i.RequestAddress)
	plugin.Handle(m, plugin.PathReleaseAddress, i.ReleaseAddress)
}

var errNotLoaded = errors.New("the pools have not been read from disk yet")

func (i *IPAM) ready() error {
	i.mu.RLock()
	defer i.mu.RUnlock()
	if !i.loaded {
		return errNotLoaded
	}
	return nil
}

// RequestPool creates a pool with the given subnet or an automatic one.
func (i *IPAM) RequestPool(ctx context.Context, req ipam.RequestPoolRequest) (resp ipam.RequestPoolResponse, err error) {
	r, err := options.ParseRequest(req, i.shared.Name)
	if err == nil {
		err = i.ready()
	}
	if err != nil {
		return resp, err
	}
	var note requestNote
	if r.Options.DHCP == options.AutoLink {
		if note.autoLink, err = i.autoLink(ctx, r); err != nil {
			return resp, fmt.Errorf("ipam option dhcp=%s: %w", options.AutoLink, err)
		}
		r.Options.DHCP, r.Options.Raw["dhcp"] = note.autoLink, note.autoLink
	}
	resp, err = i.handlePoolRequest(ctx, r)
	if lacksDHCPv6(r, err) {
		req.Pool = slaac.RandomSubnet().String()
		i.log.WithField("pool", req.Pool).WithError(err).Info("containers take their IPv6 addresses from router advertisements")
		return i.RequestPool(ctx, req)
	}
	if err != nil && note.autoLink != "" {
		return resp, fmt.Errorf("%w (weft chose %s; for another interface, write dhcp=INTERFACE)", err, note.autoLink)
	}
	if err != nil {
		return resp, err
	}
	for _, misread := range options.Misreads(req.Options, i.shared.Name) {
		i.log.WithField("pool", resp.PoolID).Warn(misread)
		if note.misread == nil {
			note.misread = misread
		}
	}
	id, err := space.Parse(resp.PoolID)
	i.takeTurn(ctx, id.Pool)
	i.setNote(id.Prefix, note)
	return resp, err
}

func (i *IPAM) handlePoolRequest(ctx context.Context, r options.Request) (ipam.RequestPoolResponse, error) {
	if r.Options.DHCP != "" || r.Options.Server.URL != "" {
		return i.requestPoolFromServer(ctx, r)
	}
	if r.Shared() && i.divides {
		r.Space = space.Divided(r.SpaceName())
	}
	id, err := i.requestPool(ctx, r)
	if err != nil {
		return ipam.RequestPoolResponse{}, err
	}
	resp := ipam.RequestPoolResponse{PoolID: id.String(), Pool: id.Prefix.String(), Data: map[string]string{}}
	if slaac.IsPlaceholder(id.Prefix.Addr()) { // containers learn their router from its advertisements
		resp.Data[plugin.RequestAddressGateway] = leases.NoGateway(id.Prefix).String()
	}
	if p := i.pool(id.Pool); r.Prefix.IsValid() || r.V6 || r.Global() || p == nil || !p.routed {
		return resp, nil
	}
	gateway, _, err := i.requestAddress(ctx, addressRequest{id: id, kind: allocator.Gateway})
	if err != nil {
		_ = i.releasePool(ctx, id) // if the release fails, the cleanup loop retries it
		return ipam.RequestPoolResponse{}, err
	}
	resp.Pool, resp.Data[plugin.RequestAddressGateway] = anyPool, gateway.String()
	return resp, nil
}

// Answer handles a request from another host about a divided address space. It returns the response, or nil if there is
// none.
func (i *IPAM) Answer(ctx context.Context, from string, request []byte) []byte {
	if i.ready() != nil {
		return nil
	}
	return i.divided.Answer(ctx, from, request)
}

// HandOverBlocks gives this host's blocks of all divided spaces to other hosts, before it leaves the cluster. It fails if
// a network still uses such a space.
func (i *IPAM) HandOverBlocks(ctx context.Context) error { return i.divided.HandOverAll(ctx) }

// ForgetBlocks deletes the records of all divided spaces, after this host has left the cluster.
func (i *IPAM) ForgetBlocks(ctx context.Context) error { return i.divided.ForgetAll(ctx) }

// anyPool is the only subnet that the engine does not compare with the host's routes. If the user gave no subnet and
// the returned subnet overlaps a route, the engine repeats the request forever. The subnet of the host's own LAN always
// overlaps a route. The driver learns the subnet from the gateway's mask.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/ipams/remote/remote.go, RequestPool.
const anyPool = "0.0.0.0/0"

// requestPoolFromServer creates a pool with DHCP or an address server. If the response cannot name the subnet (see
// anyPool), the driver learns the subnet from the gateway's mask.
func (i *IPAM) requestPoolFromServer(ctx context.Context, r options.Request) (ipam.RequestPoolResponse, error) {
	resp := ipam.RequestPoolResponse{Data: map[string]string{}}
	request := i.requestDHCPPool
	if r.Options.DHCP == "" {
		request = i.requestServerPool
	}
	id, router, err := request(ctx, r)
	if err != nil {
		return resp, err
	}
	resp.PoolID, resp.Pool = id.String(), id.Prefix.String()
	if router.IsValid() {
		resp.Data[plugin.RequestAddressGateway] = router.String()
	}
	if r.Prefix.IsValid() {
		return resp, nil
	}
	host, err := i.host(ctx)
	if err == nil && slices.ContainsFunc(host, func(p netip.Prefix) bool { return p.Bits() > 0 && p.Overlaps(id.Prefix) }) {
		resp.Pool = anyPool
		if !router.IsValid() || router.Addr().IsUnspecified() { // even without a router, the gateway field has to convey the subnet
			resp.Data[plugin.RequestAddressGateway] = id.Prefix.String()
		}
	}
	if err != nil {
		_ = i.releasePool(ctx, id) // if the release fails, the cleanup loop retries it
		return ipam.RequestPoolResponse{}, err
	}
	return resp, nil
}

// ReleasePool drops a pool and all addresses left in it.
func (i *IPAM) ReleasePool(ctx context.Context, req ipam.ReleasePoolRequest) (plugin.Empty, error) {
	if err := i.ready(); err != nil {
		return plugin.Empty{}, err
	}
	id, err := space.Parse(req.PoolID)
	if err != nil {
		return plugin.Empty{}, nil //nolint:nilerr // weft never issued this pool ID, so there is nothing to release
	}
	i.setNote(id.Prefix, requestNote{})
	if plugin.HasRunningContainers(ctx) && (id.Served() || id.Shared() || id.Divided()) {
		i.keepForNextRestore(id.Pool)
		return plugin.Empty{}, nil
	}
	return plugin.Empty{}, i.releasePool(ctx, id)
}

// RequestAddress assigns the requested address or an automatic one.
func (i *IPAM) RequestAddress(ctx context.Context, req ipam.RequestAddressRequest) (ipam.RequestAddressResponse, error) {
	r, err := parseAddressRequest(req)
	if err == nil {
		err = i.ready()
	}
	if err != nil {
		return ipam.RequestAddressResponse{}, err
	}
	requestedAt := i.now()
	a, p, err := i.requestAddress(ctx, r)
	if errors.Is(err, errUsePlaceholder) {
		return ipam.RequestAddressResponse{Address: placeholderFor(r.id.Pool).String(), Data: map[string]string{}}, nil
	}
	if err == nil && ctx.Err() != nil && r.kind != allocator.Gateway && !r.id.Global() {
		// The engine has already given up on this call, and will not release the address. Gateways and swarm addresses
		// are exempt, because the engine requests the same address again.
		err = errors.Join(ctx.Err(), i.undoAssign(ctx, r.id, a.Addr()))
	}
	if err != nil {
		i.releaseSibling(ctx, r, requestedAt)
		return ipam.RequestAddressResponse{}, i.withHolder(err, r)
	}
	if r.kind == allocator.Auto { // the engine also requests gateways and auxiliary addresses before it creates the network
		p.endWait()
	}
	i.await(p, r, a.Addr())
	return ipam.RequestAddressResponse{Address: a.String(), Data: map[string]string{}}, nil
}

func parseAddressRequest(req ipam.RequestAddressRequest) (addressRequest, error) {
	id, err := space.Parse(req.PoolID)
	if err != nil {
		return addressRequest{}, err
	}
	r := addressRequest{id: id, kind: allocator.Auto}
	if req.Address != "" {
		if r.want, err = netip.ParseAddr(req.Address); err != nil {
			return r, fmt.Errorf("address %q: not an IP address; write it as 10.0.0.5 or fd00:1::5", options.Clip(req.Address))
		}
		if _, chosen := req.Options[plugin.OptionChosen]; !chosen {
			r.kind = allocator.Explicit
		}
	}
	if req.Options[plugin.OptionRequestAddressType] == plugin.RequestAddressGateway {
		r.kind = allocator.Gateway
	} else if !id.Global() {
		r.name = stableName(req.Options[plugin.OptionEndpointName])
		r.container = strings.TrimPrefix(req.Options[plugin.OptionEndpointName], "/")
		if allocator.CheckName(r.container) != nil {
			r.container = ""
		}
	}
	return r, nil
}

// ReleaseAddress frees an address.
func (i *IPAM) ReleaseAddress(ctx context.Context, req ipam.ReleaseAddressRequest) (plugin.Empty, error) {
	if err := i.ready(); err != nil {
		return plugin.Empty{}, err
	}
	id, err := space.Parse(req.PoolID)
	if err != nil {
		return plugin.Empty{}, nil //nolint:nilerr // weft never issued this pool ID, so there is nothing to release
	}
	a, err := netip.ParseAddr(req.Address)
	if err != nil {
		return plugin.Empty{}, nil //nolint:nilerr // weft never issued this address, so there is nothing to release
	}
	// The engine deletes an endpoint before it releases its address. So if an endpoint has the address, this call is
	// for an earlier endpoint, whose address weft has since given to another container.
	if !id.Global() && i.driver.Holds(ctx, id.Tenant(), id.Prefix, a) {
		i.log.WithField("pool", id.Prefix.String()).Infof("address %s: not released, because another container has it by now", a)
		return plugin.Empty{}, nil
	}
	return plugin.Empty{}, i.releaseAddress(ctx, id, a)
}
