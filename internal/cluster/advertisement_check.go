package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
)

// These constants limit the length of a host's ID and name, in bytes.
const (
	maxID    = 64
	MostName = 255
)

// MaxVNI is the highest VNI: it has 24 bits.
const MaxVNI = 1<<24 - 1

// maxEndpoints is the number of ports that a Linux bridge can have, minus one for the VXLAN device.
const maxEndpoints = 1022

// maxSubnets limits the subnets of an advertisement. Docker gives a network only one for each address family.
const maxSubnets = 16

// Check returns an error if the advertisement is invalid. The parameter "until" is the latest acceptable version or
// timestamp, from [Latest].
func (p Advertisement) Check(until uint64) error {
	switch {
	case !IsID(p.Host) || len(p.Name) > MostName:
		return errors.New("invalid advertisement: no valid host ID or name")
	case p.VNI == 0 || p.VNI > MaxVNI:
		return fmt.Errorf("advertisement of %s: VNI %d is outside 1 to %d", p.Host, p.VNI, MaxVNI)
	case p.Version > until:
		return fmt.Errorf("advertisement of %s: version %d: %w", p.Host, p.Version, ErrAhead)
	case p.Gone:
		return nil
	case !p.VTEP.IsValid() || p.VTEP.IsUnspecified() || p.VTEP.IsMulticast() || p.VTEP.Is4In6():
		return fmt.Errorf("advertisement of %s: %s is not a valid tunnel address", p.Host, p.VTEP)
	case p.MTU < 0 || p.MTU > 1<<16-1 || len(p.Subnets) > maxSubnets:
		return fmt.Errorf("advertisement of %s: invalid MTU (%d) or too many subnets (%d)", p.Host, p.MTU, len(p.Subnets))
	case len(p.Endpoints) > maxEndpoints:
		return fmt.Errorf("advertisement of %s: %d endpoints exceed the ports of a bridge", p.Host, len(p.Endpoints))
	}
	if err := cmp.Or(p.checkRanges(), p.checkSpaces(), p.checkEncryption(), p.checkWays(), p.checkPolicy(until)); err != nil {
		return err
	}
	for _, e := range p.Endpoints {
		if e.MAC == (datapath.MAC{}) || e.MAC[0]&1 != 0 || len(e.Addrs) > 2 {
			return fmt.Errorf("advertisement of %s: endpoint %s has an invalid MAC address or more than two IP addresses", p.Host, e.MAC)
		}
		if !slices.Equal(e.Names, NamesOf(e.Names)) {
			return fmt.Errorf("advertisement of %s: endpoint %s has invalid names %q", p.Host, e.MAC, e.Names)
		}
		if e.Timestamp > until {
			return fmt.Errorf("advertisement of %s: timestamp %d of endpoint %s: %w", p.Host, e.Timestamp, e.MAC, ErrAhead)
		}
		for _, a := range []netip.Addr{e.Service, e.Shared, e.Own} {
			if a.IsValid() && (!a.Is4() || !slices.ContainsFunc(p.Subnets, func(s netip.Prefix) bool { return s.Contains(a) })) {
				return fmt.Errorf("advertisement of %s: endpoint %s has the service address %s, which is not in %s", p.Host, e.MAC, a, textOf(p.Subnets))
			}
		}
		for _, a := range e.Addrs {
			if !a.IsValid() || a.IsUnspecified() || a.IsMulticast() || a.Zone() != "" || a.Is4In6() {
				return fmt.Errorf("advertisement of %s: endpoint %s has the invalid address %q", p.Host, e.MAC, a)
			}
		}
	}
	return p.checkPorts()
}

// checkRanges rejects ranges outside the network's subnets.
func (p Advertisement) checkRanges() error {
	if len(p.Ranges) > maxSubnets {
		return fmt.Errorf("advertisement of %s: too many ranges (%d)", p.Host, len(p.Ranges))
	}
	for _, r := range p.Ranges {
		within := func(s netip.Prefix) bool { return s.Bits() <= r.Bits() && s.Contains(r.Addr()) }
		if !r.IsValid() || r != r.Masked() || !slices.ContainsFunc(p.Subnets, within) {
			return fmt.Errorf("advertisement of %s: range %s is not within %s", p.Host, r, textOf(p.Subnets))
		}
	}
	return nil
}

// IsID reports whether s is a valid host ID. IDs are printed unescaped, so they must be printable ASCII.
func IsID(s string) bool {
	return s != "" && len(s) <= maxID && !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r >= 0x7f || r == '/' })
}
