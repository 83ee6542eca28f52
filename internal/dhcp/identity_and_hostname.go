package dhcp

import (
	"fmt"
	"strings"
	"time"
)

// Identity describes the DHCP client that holds a lease, usually a container. Its IAID and DUID identify it to the
// server (RFC 4361): with the same ones, it gets the same address, whatever its MAC address.
type Identity struct {
	MAC  [6]byte
	IAID uint32 // the IAID identifies this client among those of the host
	DUID []byte // the DUID identifies the host; see the function DUID
	Name string // host name for the server, converted to a DNS label; "" for none

	// ClientID replaces IAID and DUID as the identity for DHCPv4 servers, 2 to 255 bytes. If ByMAC is set, the MAC
	// address is the identity instead (RFC 2132, 9.14).
	ClientID []byte `json:",omitempty"`
	ByMAC    bool   `json:",omitempty"`
	// Vendor is the vendor class (RFC 2132, 9.13), up to 255 bytes; DHCPv4 only.
	Vendor string `json:",omitempty"`
	// Register requests that the server register the name in the DNS (RFC 4702, RFC 4704).
	Register bool `json:",omitempty"`
	// Patience is the total timeout for a server's reply; 0 means the default.
	Patience time.Duration `json:",omitempty"`
	// Probe marks a client that only requests offers, and stands for no container. To pass DHCP snooping, it may name
	// the link's MAC address in its messages.
	Probe bool `json:"-"`
	// Gone marks a client whose container has left the LAN. Its MAC address is never the source of a frame, because port
	// security would count it again.
	Gone bool `json:"-"`
	// Idle marks a client whose container is stopped. Its MAC address is the source only if snooping is known to require it.
	Idle bool `json:"-"`
	// Running marks a client whose container already has the requested address, and so answers a server's ping check.
	Running bool `json:"-"`
	// Insist is set only if the user has typed the requested IPv4 address. It is called if the server offers another, and
	// reports whether to send a DHCPREQUEST all the same.
	Insist func() bool `json:"-"`
}

// DUID returns the DUID of a host with this UUID (RFC 6355).
func DUID(uuid [16]byte) []byte { return append([]byte{0, 4}, uuid[:]...) }

// check returns an error if the identity does not fit into a message (RFC 8415, 11.1).
func (s *Identity) check() error {
	if s.MAC == [6]byte{} || s.MAC[0]&1 != 0 {
		return fmt.Errorf("%x: not a unicast MAC address", s.MAC)
	}
	if len(s.DUID) < 3 || len(s.DUID) > 130 {
		return fmt.Errorf("DUID of %d bytes: must have 3 to 130", len(s.DUID))
	}
	if n := len(s.ClientID); n == 1 || n > 255 || len(s.Vendor) > 255 {
		return fmt.Errorf("client identifier of %d bytes, vendor class of %d: must have 2 to 255, and at most 255", n, len(s.Vendor))
	}
	return nil
}

// label returns the name as a DNS label: swarm uses dots in names, Compose underscores. It returns
// "" if nothing remains.
func (s *Identity) label() string {
	l := strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= '0' && r <= '9':
			return r
		case r >= 'A' && r <= 'Z':
			return r + 'a' - 'A'
		}
		return '-'
	}, s.Name)
	l = strings.TrimLeft(l, "-")
	return strings.TrimRight(l[:min(len(l), 63)], "-")
}
