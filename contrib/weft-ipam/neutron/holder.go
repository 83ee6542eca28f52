package neutron

import (
	"context"
	"errors"
	"net/url"
	"strings"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
)

// nameHolder replaces the refusal of a port with a [server.HeldError] if another host has the requested address.
func (c *Cloud) nameHolder(ctx context.Context, q ipamapi.Request, at subnetRef, err error) error {
	if !q.Address.IsValid() || !errors.As(err, new(server.Refusal)) {
		return err
	}
	filter := url.Values{"network_id": {at.network}, "fixed_ips": {"ip_address=" + q.Address.String()}}
	ports, _ := list[port](ctx, c, "port", filter) // without the list, Neutron's own refusal stands
	for _, p := range ports {
		host, marked := strings.CutPrefix(p.Device, device(""))
		if marked && p.Owner == portOwner && p.Project == c.project && p.address(at.subnet) == q.Address {
			return server.HeldError{Address: q.Address, Host: host, HostName: p.Host}
		}
	}
	return err
}
