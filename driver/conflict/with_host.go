package conflict

import (
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/driver/record"
)

// HostLink is an interface of the host that does not belong to weft.
type HostLink struct {
	Name, Kind string
	Addrs      []netip.Prefix
	Routers    []netip.Addr // Routers has the next hops of the default routes through the link.
}

// WithHost returns an error if a bridge cannot have a subnet beside a link of the host.
//
// As with Docker, the bridge may take a part of the link's subnet, such as a /80 of a rented server's /64. The more
// specific route then leads to the bridge, so that part must contain neither the link's router nor the host.
func WithHost(s record.Subnet, link HostLink) error {
	for _, own := range link.Addrs {
		if !own.Masked().Overlaps(s.Pool) {
			continue
		}
		overlap := fmt.Sprintf("subnet %s: this host is in %s by %s (%s)", s.Pool, own.Masked(), link.Name, own.Addr())
		// Such a bridge leads to containers or virtual machines, whose manager assigns addresses from the whole subnet.
		if link.Kind == "bridge" && len(link.Routers) == 0 {
			return fmt.Errorf("%s; choose another --subnet", overlap)
		}
		advice := "choose another --subnet, or for containers with addresses on that LAN, use -o mode=macvlan -o parent=" + link.Name
		if s.Pool.Bits() <= own.Bits() {
			return fmt.Errorf("%s; %s", overlap, advice)
		}
		for _, router := range link.Routers {
			if s.Pool.Contains(router) {
				return fmt.Errorf("%s, and would lose its gateway %s; %s", overlap, router, advice)
			}
		}
		// The bridge's gateway is an address of the host anyway.
		if s.Pool.Contains(own.Addr()) && own.Addr() != s.Gateway.Addr() {
			return fmt.Errorf("%s, and a container could get that address; %s", overlap, advice)
		}
	}
	return nil
}
