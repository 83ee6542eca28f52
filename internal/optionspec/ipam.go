package optionspec

import "slices"

// poolOptions are the options of --ipam-opt, except [DHCPOptions] and reserve.NAME. `weft network update` changes no
// option of the IPAM, and the IPAM itself compares those of the hosts that share a pool.
var poolOptions = []string{"space", "space.first", "tenant", "range", "dhcp", "server", "quarantine", "keep", "dhcp_fallback"}

// reserve is the option that is always followed by a dot and a container's name.
const reserve = "reserve"

// IPAMNames returns the names for --ipam-opt that are complete without a container's name, in the order of the hints.
func IPAMNames() []string {
	names := slices.Clone(poolOptions)
	for _, o := range DHCPOptions {
		names = append(names, o.Name)
	}
	return names
}

// DHCPOption is an option of weft's DHCP client. Every entry must set Name and Scope.
type DHCPOption struct {
	Name  string
	Scope Scope
	// FreeText is set if the server gets the value byte for byte, with any space around it. Users are warned of such space.
	FreeText bool
	// NetworkValues are the only values that work without a container's name. If it is empty, all values do.
	NetworkValues []string
}

// Scope says where a DHCP option belongs.
type Scope int

// These are the values of Scope. The zero value means that an entry leaves it open.
const (
	WholeNetwork  Scope = iota + 1 // only --ipam-opt NAME=VALUE
	EachContainer                  // also --ipam-opt NAME.CONTAINER=VALUE, and --driver-opt NAME=VALUE
)

// DHCPOptions has the options that need a network with --ipam-opt dhcp, and say how its leases are requested.
var DHCPOptions = []DHCPOption{
	{Name: "dhcp_timeout", Scope: WholeNetwork},
	{Name: "client_id", Scope: EachContainer, FreeText: true, NetworkValues: []string{"duid", "mac", "name"}},
	{Name: "hostname", Scope: EachContainer, NetworkValues: []string{"name", "none"}},
	{Name: "register_dns", Scope: EachContainer},
	{Name: "vendor_class", Scope: EachContainer, FreeText: true},
}

// FindDHCPOption returns the entry with exactly this name.
func FindDHCPOption(name string) (DHCPOption, bool) {
	i := slices.IndexFunc(DHCPOptions, func(o DHCPOption) bool { return o.Name == name })
	if i < 0 {
		return DHCPOption{}, false
	}
	return DHCPOptions[i], true
}

// needsContainerName reports whether an option of the IPAM has this value only as NAME.CONTAINER=VALUE.
func needsContainerName(name, value string) bool {
	o, _ := FindDHCPOption(name)
	return name == reserve || len(o.NetworkValues) > 0 && !slices.Contains(o.NetworkValues, value)
}

// EndpointDHCPNames returns the names of the DHCP options that an endpoint can have.
func EndpointDHCPNames() (names []string) {
	for _, o := range DHCPOptions {
		if o.Scope == EachContainer {
			names = append(names, o.Name)
		}
	}
	return names
}
