package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/docker/go-plugins-helpers/ipam"
	"github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/ipam/space"
)

// hasAddresses reports whether all addresses of a container have a record.
func hasAddresses(d Driver, n Network, c Container) bool {
	return !slices.ContainsFunc(c.addrs(), func(a netip.Prefix) bool {
		return !slices.ContainsFunc(n.subnets(), func(p netip.Prefix) bool { return d.HasAddress(p, a.Addr()) })
	})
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
	if errors.Is(err, plugin.ErrInterfaceGone) {
		return fmt.Sprintf("container %s: %v; %s", c.Name, err, c.restartAdvice("if it still runs, type "))
	}
	return fmt.Sprintf("container %s: %v; it runs on; %s", c.Name, err, c.restartAdvice("repeat this command, or type "))
}

func (c Container) restartAdvice(lead string) string {
	return remedy.RestartAll(remedy.Container{Name: c.Name, AutoRemove: c.AutoRemove}).Text(lead)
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
	if err := r.requestAddresses(ctx, d, c, pools); err != nil {
		return err // fail before Adopt, because a retry skips endpoints that have a record
	}
	err := d.Adopt(ctx, req, c.Sandbox, c.Gateway4+c.Gateway6 != "")
	switch {
	case err == nil:
		r.forgetGranted(c)
	case errors.Is(err, plugin.ErrInterfaceGone):
		r.forgetGranted(c)
		err = errors.Join(err, r.releaseAddresses(ctx, c, pools))
	}
	return err
}

// forgetGranted forgets which addresses were requested for a container, once no further attempt follows.
func (r *Restorer) forgetGranted(c Container) {
	maps.DeleteFunc(r.granted, func(_ poolAddress, endpoint string) bool { return endpoint == c.ID })
}

// releaseAddresses releases the addresses of a container that has stopped, so that it can start with them again. The
// engine may have sent its own release before restore requested the addresses.
func (r *Restorer) releaseAddresses(ctx context.Context, c Container, pools []string) error {
	var errs []error
	for _, a := range c.addrs() {
		if pool, ok := poolOf(pools, a.Addr()); ok {
			errs = append(errs, r.Call(ctx, plugin.PathReleaseAddress, ipam.ReleaseAddressRequest{PoolID: pool, Address: a.Addr().String()}, &struct{}{}))
		}
	}
	return errors.Join(errs...)
}

// poolOf returns the ID of the pool that has an address.
func poolOf(pools []string, a netip.Addr) (string, bool) {
	for _, pool := range pools {
		if id, err := space.Parse(pool); err == nil && id.Prefix.Contains(a) {
			return pool, true
		}
	}
	return "", false
}

// requestAddresses requests the addresses of a running container, except those that it still has: an earlier, failed
// attempt has allocated them, or only the record of its endpoint was lost.
func (r *Restorer) requestAddresses(ctx context.Context, d Driver, c Container, pools []string) error {
	var errs []error
	for _, a := range c.addrs() {
		options := map[string]string{}
		if c.Named {
			options[plugin.OptionEndpointName] = c.Name
		}
		if !c.isStatic(a.Addr()) {
			options[plugin.OptionChosen] = ""
		}
		pool, ok := poolOf(pools, a.Addr())
		key := poolAddress{pool, a.Addr()}
		if !ok || r.granted[key] == c.ID && d.HasAddress(a.Masked(), a.Addr()) || d.LostItsEndpoint(pool, a) {
			continue
		}
		if _, err := r.requestAddress(ctx, pool, a.Addr().String(), options); err != nil {
			errs = append(errs, err)
			continue
		}
		r.granted[key] = c.ID
	}
	return errors.Join(errs...)
}
