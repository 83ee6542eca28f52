package engine

import "net/netip"

// Endpoint connects a container to a network.
type Endpoint struct {
	Network     string `json:"NetworkID"`
	NetworkName string `json:"-"`

	// These are filled in only while the container runs.
	ID       string     `json:"EndpointID"`
	IPv4     netip.Addr `json:"IPAddress"`
	IPv6     netip.Addr `json:"GlobalIPv6Address"`
	Bits4    int        `json:"IPPrefixLen"`
	Bits6    int        `json:"GlobalIPv6PrefixLen"`
	Gateway4 string     `json:"Gateway"`
	Gateway6 string     `json:"IPv6Gateway"`
	MAC      string     `json:"MacAddress"`
	DNSNames []string   `json:",omitempty"`

	// These are the user's settings, which [Client.Connect] repeats.
	IPAMConfig     FixedAddresses
	FixedMAC       string            `json:"DesiredMacAddress,omitempty"` // FixedMAC is filled in by [Client.ReadFixedMACs].
	Aliases, Links []string          `json:",omitempty"`
	DriverOpts     map[string]string // DriverOpts also has the interface's name and sysctls.
	GwPriority     int               // GwPriority exists since Docker 28.0.
}

// FixedAddresses has the values of --ip, --ip6 and --link-local-ip, as the user typed them.
type FixedAddresses struct {
	IPv4Address, IPv6Address string
	LinkLocalIPs             []string `json:",omitempty"`
}

// Has reports whether an address is the fixed one of its family.
func (f FixedAddresses) Has(a netip.Addr) bool {
	return a.IsValid() && (a == f.IPv4() || a == f.IPv6())
}

// Set makes an address the fixed one of its family.
func (f *FixedAddresses) Set(a netip.Addr) {
	if a.Is4() {
		f.IPv4Address = a.String()
	} else {
		f.IPv6Address = a.String()
	}
}

// IPv4 returns the fixed IPv4 address, or the zero value.
func (f FixedAddresses) IPv4() netip.Addr {
	a, _ := netip.ParseAddr(f.IPv4Address) // zero after an error
	return a
}

// IPv6 returns the fixed IPv6 address, or the zero value.
func (f FixedAddresses) IPv6() netip.Addr {
	a, _ := netip.ParseAddr(f.IPv6Address) // zero after an error
	return a
}
