package health

// These findings are about LAN networks and DHCP.
const (
	IdentityChanged    Code = "identity-changed"
	NetworkCut         Code = "network-cut"
	ParentRenumbered   Code = "parent-renumbered"
	AddressConflict    Code = "address-conflict"
	ContainerRunsTwice Code = "container-runs-twice"
	ContainerGaveWay   Code = "container-gave-way"
	AddressChanged     Code = "address-changed"
	GatewayOutdated    Code = "gateway-outdated"
	RouterChanged      Code = "router-changed"
	LeaseRefused       Code = "lease-refused"
	IPAMOptionsDropped Code = "ipam-options-dropped"
	DHCPOverlap        Code = "dhcp-overlap"
	DHCPFallback       Code = "dhcp-fallback"
	IPv6LeaseMissing   Code = "lease-missing"
	LeaseFailing       Code = "lease-trouble"
	SubnetElsewhere    Code = "subnet-elsewhere"
	ParentWireless     Code = "parent-wireless"
	ParentFiltered     Code = "parent-filtered"
	MACFiltered        Code = "mac-filtered"
	DHCPUnavailable    Code = "dhcp-unavailable"
	DHCPOtherSubnet    Code = "dhcp-other-subnet"
	DHCPSeveral        Code = "dhcp-several"
	ParentUnplugged    Code = "parent-unplugged"
)

// avoidDHCPRange is the remedy for a network that may choose the same addresses as a DHCP server.
const avoidDHCPRange = "create the network again with --ip-range, outside the DHCP server's range; " +
	"or, for leases, remove it, and connect its containers to a new one (in Compose, `external: true`): weft network create NAME --lan"

func lanKinds() map[Code]Kind {
	return map[Code]Kind{
		IdentityChanged: {
			Severity: Warning, Title: "this host has a new identity for DHCP servers",
			Follows: "containers on DHCP networks have other MAC addresses, so the router's leases and reservations no longer apply",
			Do:      "take the former one back with `weft identity adopt DUID`, or on a clone run `weft identity keep`",
		},
		NetworkCut: {
			Severity: Error, Title: "a network's containers are cut off from the LAN or from this host", Cuts: true,
			Follows: "the network's containers have no traffic on that parent",
			Do:      "look at the parent: ip link",
		},
		ParentRenumbered: {
			Severity: Warning, Title: "this host has moved out of the subnet of a LAN network",
			Follows: "the containers keep their addresses and reach each other; they reach the LAN only if it still has their subnet",
			Do:      "if the LAN has changed too, create the network again with the new --subnet",
		},
		AddressConflict: {
			Severity: Error, Title: "a device on the LAN has a container's address",
			Follows: "clients reach sometimes the container and sometimes the device",
			Do:      "give the device another address, or the container (with --ip or a reservation); then: docker restart CONTAINER",
		},
		ContainerRunsTwice: {
			Severity: Error, Title: "a container also runs on another host",
			Follows: "both copies have one IP and MAC address, so clients reach sometimes one and sometimes the other",
			Do:      "stop one of the two; for the one on this host, type: docker stop CONTAINER",
		},
		ContainerGaveWay: {
			Severity: Error, Title: "a container is cut off from the LAN, because its copy runs on another host", Cuts: true,
			Follows: "clients reach that copy; this one gets the address back when the copy has gone",
			Do:      "stop one of the two; for the one on this host, type: docker stop CONTAINER",
		},
		AddressChanged: {
			Severity: Note, Title: "a container did not get its previous address",
			Follows: "clients that use the previous address do not reach it",
			Do:      "tell them the new one; to keep devices off an address, reserve it at the router",
		},
		GatewayOutdated: {
			Severity: Error, Title: "a container still has the LAN's previous router",
			Follows: "without that router, it reaches only the LAN",
			Do:      "docker restart CONTAINER",
		},
		RouterChanged: {
			Severity: Warning, Title: "a network's gateway is not the LAN's router",
			Follows: "its containers may reach only the LAN; if that gateway works and is your choice, write off instead of on",
			Do:      "weft network follow-router NETWORK on, and restart its containers",
		},
		LeaseRefused: {
			Severity: Error, Title: "a DHCP server has taken back a running container's address",
			Follows: "another device may have it too, and clients then reach sometimes one and sometimes the other",
			Do:      "docker restart CONTAINER",
		},
		IPAMOptionsDropped: {
			Severity: Note, Title: "a LAN network was created by a version of Compose that drops `ipam: options`",
			Follows: "weft chooses addresses from the whole subnet, also those that a DHCP server assigns",
			Do:      avoidDHCPRange,
		},
		DHCPOverlap: {
			Severity: Warning, Title: "weft chooses addresses from a whole LAN that has a DHCP server",
			Follows: "containers have no leases, so the server may give their addresses to other devices",
			Do:      avoidDHCPRange,
		},
		DHCPFallback: {
			Severity: Warning, Title: "containers have addresses of dhcp_fallback",
			Follows: "the DHCP server does not know them: no settings and no names come from it",
			Do:      "create the containers again when the server is back",
		},
		IPv6LeaseMissing: {
			Severity: Warning, Title: "a container has started without an IPv6 lease",
			Follows: "the LAN reaches it only by IPv4, and at addresses from the router's advertisements",
			Do:      "restart the container when the DHCPv6 server is back",
		},
		LeaseFailing: {
			Severity: Warning, Title: "a DHCP server did not renew a lease",
			Follows: "another device may get the container's address when the lease ends",
			Do:      "check that the DHCP server is running and still knows the container",
		},
		SubnetElsewhere: {
			Severity: Note, Title: "this host has no address in the subnet of a LAN network",
			Follows: "unless the LAN has that subnet too, the containers reach nobody there",
			Do:      "if the subnet is mistyped, create the network again with the right --subnet and --gateway",
		},
		ParentWireless: {
			Severity: Error, Title: "the parent of a macvlan network is a wireless interface", Cuts: true,
			Follows: "access points accept frames from the host's own MAC address only: containers have no traffic",
			Do:      "create the network again with -o mode=ipvlan, or on a wired parent",
		},
		ParentFiltered: {
			Severity: Warning, Title: "this virtual machine's switch may drop frames of a macvlan network", Cuts: true,
			Follows: "it accepts the machine's own MAC address only, unless it is told otherwise: containers have no traffic",
			Do:      "allow other MAC addresses in its settings, or use -o mode=ipvlan",
		},
		MACFiltered: {
			Severity: Error, Title: "a switch or hypervisor drops the frames of containers", Cuts: true,
			Follows: "containers reach neither the LAN nor the internet, because of a MAC filter, port security or ARP inspection",
			Do:      "allow the containers' addresses in the hypervisor or at the switch port, or use -o mode=ipvlan",
		},
		DHCPUnavailable: {
			Severity: Error, Title: "no DHCP server answers",
			Follows: "containers of networks with dhcp= get no address, and running ones lose theirs when their lease ends",
			Do:      "check that the LAN's DHCP server is running and has addresses left, and that no firewall or switch blocks it; weft cannot hear one on this host",
		},
		DHCPOtherSubnet: {
			Severity: Error, Title: "only a DHCP server of another subnet answers",
			Follows: "containers get no new lease; if that server is not the LAN's new router, keep the network and check the right one",
			Do:      "create the network again with the new --subnet",
		},
		DHCPSeveral: {
			Severity: Warning, Title: "several DHCP servers answer on one LAN",
			Follows: "containers get address and router from the one that answers first",
			Do:      "switch off all but one, unless they share their leases",
		},
		ParentUnplugged: {
			Severity: Error, Title: "the parent has no carrier", Cuts: true,
			Follows: "the network's containers reach only each other",
			Do:      "look at the cable, the switch, or the virtual machine's adapter",
		},
	}
}
