package overlay

// Only WireGuard passes NAT, because it replies to the source of a packet. VXLAN and IPsec send to the address that
// the other host advertises.
const (
	plainNAT       = "a router between the two hosts translates addresses (NAT), which only networks with encrypted=true pass"
	plainNATRemedy = "create the network with -o encrypted=true on all hosts"
)
