package neutron

import (
	"cmp"
	"context"
	"crypto/rand"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/ipamapi"
)

const (
	groupsOption = "security_groups"
	// integrationBridge is the bridge in which a port has no network until Neutron's agent wires it.
	integrationBridge = "br-int"
)

// granted returns the host's ports in a subnet that match a filter.
func (c *Cloud) granted(ctx context.Context, host string, at subnetRef, filter url.Values) ([]port, error) {
	filter.Set("network_id", at.network)
	all, err := c.ports(ctx, host, portOwner, filter)
	return slices.DeleteFunc(all, func(p port) bool { return !p.address(at.subnet).IsValid() }), err
}

// find returns the host's port with the request's address or, if the request has no address, with its key. If there is
// no such port, the returned ID is empty.
func (c *Cloud) find(ctx context.Context, q ipamapi.Request, at subnetRef) (port, error) {
	filter := url.Values{"description": {q.Key}}
	if q.Address.IsValid() {
		filter = url.Values{"fixed_ips": {"ip_address=" + q.Address.String()}}
	}
	all, err := c.granted(ctx, q.Host, at, filter)
	for _, p := range all {
		if !q.Address.IsValid() || p.address(at.subnet) == q.Address {
			return p, nil
		}
	}
	return port{}, err
}

// Take allocates an address by creating a port, unless the host already has that port.
func (c *Cloud) Take(ctx context.Context, q ipamapi.Request) (a ipamapi.Answer, err error) {
	at, err := parseSubnetRef(q.Network)
	if err != nil {
		return a, err
	}
	defer c.lock(q.Host)()
	p, err := c.find(ctx, q, at)
	if err == nil && p.ID == "" {
		p, err = c.createPort(ctx, q, at)
		err = c.nameHolder(ctx, q, at, err)
	}
	return ipamapi.Answer{Address: p.address(at.subnet), MAC: p.MAC}, err
}

func (c *Cloud) createPort(ctx context.Context, q ipamapi.Request, at subnetRef) (port, error) {
	// Check the network first, because an administrator's credentials could create a port in any project's network.
	if n, err := named[network](ctx, c, "network", at.network); err != nil || n.ID == "" {
		return port{}, cmp.Or(err, server.Refuse("the project has no network %s", at.network))
	}
	ip := fields{"subnet_id": at.subnet}
	if q.Address.IsValid() {
		// Refuse the gateway's address, which Neutron would allocate as long as no router has it.
		if s, err := c.subnet(ctx, at.subnet); err != nil || s.Gateway == q.Address {
			return port{}, cmp.Or(err, server.Refuse("address %s is the gateway of %s; "+errtext.ChooseAnother, q.Address, s.CIDR))
		}
		ip["ip_address"] = q.Address
	}
	return create[port](ctx, c, "port", fields{
		"network_id": at.network, "fixed_ips": []fields{ip}, "description": q.Key, "device_owner": portOwner, "device_id": device(q.Host),
	})
}

// Bind gives a port the container's name, MAC address and security groups, and binds it to the host.
func (c *Cloud) Bind(ctx context.Context, q ipamapi.Request) (a ipamapi.Answer, err error) {
	at, err := parseSubnetRef(q.Network)
	if err = cmp.Or(err, onlyOption(q.Options, groupsOption, "an endpoint")); err != nil {
		return a, err
	}
	defer c.lock(q.Host)()
	p, err := c.find(ctx, q, at)
	if err != nil || p.ID == "" {
		return a, cmp.Or(err, server.Refuse("address %s was not granted to this host", q.Address))
	}
	a.Labels = map[string]string{"iface-id": p.ID, "iface-status": "active"}
	if q.Endpoint == "" {
		return a, c.update(ctx, p, fields{"name": ""})
	}
	groups, err := c.groups(ctx, p, q.Options[groupsOption])
	if err != nil {
		return a, err
	}
	f := fields{"name": cmp.Or(q.Name, q.Endpoint), "security_groups": groups, "binding:host_id": cmp.Or(q.HostName, q.Host)}
	if q.MAC != "" {
		mac, err := net.ParseMAC(q.MAC)
		if err != nil || len(mac) != 6 {
			return a, server.Refuse("%q is not a MAC address", q.MAC)
		}
		if err := c.useMAC(ctx, q, p, mac.String()); err != nil {
			return a, err
		}
	}
	if q.OVSBridge != integrationBridge { // the host wires the endpoint itself, so a failed binding does no harm
		return a, c.update(ctx, p, f)
	}
	return a, c.bindPort(ctx, p, f)
}

// bindPort makes the update that binds a port to a host. Neutron answers with success even if no mechanism driver can
// wire the port there. Such a port becomes an unbound spare again, which the host reuses or releases.
func (c *Cloud) bindPort(ctx context.Context, p port, f fields) error {
	p, err := c.updated(ctx, p, f)
	if err != nil || p.VIFType != "binding_failed" {
		return err
	}
	// The refusal must reach the host even if this fails: after any other error, the container would start.
	_ = c.update(ctx, p, fields{"name": "", "binding:host_id": ""})
	return server.Refuse("Neutron cannot bind a port to this host (binding_failed); "+
		"check that `openstack network agent list --host %s` shows a live agent with the network's tunnel type or bridge mapping", p.Host)
}

// useMAC gives a port the container's MAC address. Another port of the host may have that MAC address: the container's
// port of the other IP family, or the previous port of a container with a fixed MAC address.
func (c *Cloud) useMAC(ctx context.Context, q ipamapi.Request, p port, mac string) error {
	others, err := c.ports(ctx, q.Host, portOwner, url.Values{"mac_address": {mac}})
	if err != nil {
		return err
	}
	for _, o := range others {
		if o.ID == p.ID || o.MAC != mac {
			continue
		}
		if o.Name != "" && !slices.ContainsFunc(o.FixedIPs, func(ip fixedIP) bool { return ip.Address.Is6() == q.Address.Is6() }) {
			return errDualStack
		}
		if o.Network == p.Network {
			random := net.HardwareAddr{2, 0, 0, 0, 0, 0}
			_, _ = rand.Read(random[1:]) // rand.Read never fails
			if err := c.setMAC(ctx, o, random.String()); err != nil {
				return err
			}
		}
	}
	return c.setMAC(ctx, p, mac)
}

// setMAC changes a port's MAC address. It unbinds the port first, because Neutron does not change the MAC address of a
// bound port.
func (c *Cloud) setMAC(ctx context.Context, p port, mac string) error {
	if p.MAC == mac {
		return nil
	}
	if p.Host != "" {
		if err := c.update(ctx, p, fields{"binding:host_id": ""}); err != nil {
			return err
		}
	}
	return c.update(ctx, p, fields{"mac_address": mac})
}

// groups returns the IDs of the security groups that an option names, or of the default group.
func (c *Cloud) groups(ctx context.Context, p port, option string) ([]string, error) {
	names := strings.FieldsFunc(option, func(r rune) bool { return strings.ContainsRune(",+ ", r) })
	ids := []string{}
	if p.Secured != nil && !*p.Secured {
		if len(names) > 0 {
			return nil, server.Refuse("the network has no port security, which security groups need; leave server.%s out", groupsOption)
		}
		return ids, nil
	}
	if len(names) == 0 {
		names = []string{"default"}
	}
	for _, name := range names {
		filter := url.Values{"id": {name}}
		if !uuid.MatchString(name) { // a group that another project shares must not pass for one of this project
			filter = url.Values{"name": {name}, "project_id": {c.project}}
		}
		found, err := usable[resource](ctx, c, "security-group", filter)
		if err != nil || len(found) == 0 {
			return nil, cmp.Or(err, server.Refuse("the project has no security group %q; see openstack security group list", name))
		}
		if len(found) > 1 {
			return nil, server.Refuse("the project has %d security groups named %q; give the ID of one", len(found), name)
		}
		ids = append(ids, found[0].ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// GiveBack releases an address by deleting its port, if the host has that port.
func (c *Cloud) GiveBack(ctx context.Context, q ipamapi.Request) (a ipamapi.Answer, err error) {
	at, _ := parseSubnetRef(q.Network)
	if at == (subnetRef{}) { // the host has no ports in an unknown network
		return a, nil
	}
	defer c.lock(q.Host)()
	p, err := c.find(ctx, q, at)
	if err != nil || p.ID == "" {
		return a, err
	}
	return a, c.remove(ctx, "port", p.ID)
}

// List returns the addresses of the host's ports.
func (c *Cloud) List(ctx context.Context, q ipamapi.Request) (a ipamapi.Answer, err error) {
	at, err := parseSubnetRef(q.Network)
	if err != nil {
		return a, err
	}
	all, err := c.granted(ctx, q.Host, at, url.Values{})
	for _, p := range all {
		a.Addresses = append(a.Addresses, p.address(at.subnet))
	}
	slices.SortFunc(a.Addresses, netip.Addr.Compare)
	return a, err
}
