package options

import (
	"fmt"

	"github.com/weftnet/weft/ipam/space"
)

// Tenant is the option that gives a pool an address space of its own.
const Tenant = "tenant"

// TenantIn returns the tenant that the IPAM options of a network name, or "".
func TenantIn(all map[string]string) string {
	if tenant := space.TenantOf(respell("space", all["space"])); tenant != "" {
		return tenant
	}
	return respell(Tenant, all[Tenant])
}

// moveToTenant puts the requested pool into the space of its tenant, if it has one.
func (r *Request) moveToTenant() error {
	o := r.Options
	refuse := func(reason string) error { return fmt.Errorf("ipam option tenant=%s: %s", o.Tenant, reason) }
	shared := space.NameOf(o.Space, o.Tenant)
	switch {
	case o.Tenant == "":
	case r.Global():
		return refuse("a swarm's networks have one address space; leave it out, or create the network on each host, with space=NAME")
	case o.DHCP != "":
		return refuse("with dhcp, the DHCP server assigns the addresses; leave one of the two out")
	case o.Server.URL != "":
		return refuse("with server, the address server decides about address spaces; leave one of the two out")
	case o.Space == "":
		r.Space = space.LocalOf(o.Tenant)
	case space.TenantOf(shared) != o.Tenant:
		return refuse("space=" + o.Space + " names a tenant already; leave tenant out")
	case space.CheckName(shared) != nil:
		return refuse("too long together with space=" + o.Space + "; use at most 54 characters for both names")
	default:
		r.Space = space.Shared(shared)
	}
	return nil
}
