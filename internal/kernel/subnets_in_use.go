package kernel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"slices"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// InUse returns the prefixes that a new subnet must not overlap: destinations of routes in all
// tables (except default and throw routes), the host's addresses with their prefix lengths, not
// masked, and its name servers.
func (k *Kernel) InUse(ctx context.Context) ([]netip.Prefix, error) {
	routes, err := k.links.Routes(ctx, unix.RT_TABLE_UNSPEC)
	if err != nil {
		return nil, err
	}
	var out []netip.Prefix
	for _, r := range routes {
		if r.To.Bits() == 0 || r.Table == unix.RT_TABLE_LOCAL || !occupies(r.To) {
			continue
		}
		switch r.Type {
		case unix.RTN_LOCAL, unix.RTN_BROADCAST, unix.RTN_ANYCAST, unix.RTN_MULTICAST:
			continue
		case unix.RTN_THROW: // It leads nowhere, and weft has one for each private range.
			continue
		}
		out = append(out, r.To.Masked())
	}
	addrs, err := k.links.AddressesOf(ctx)
	if err != nil {
		return nil, err
	}
	for _, list := range addrs {
		out = append(out, list...)
	}
	servers, err := nameServers(k.resolvConf)
	if err != nil {
		return nil, err
	}
	out = datapath.SortedPrefixes(append(out, servers...))
	return slices.Compact(out), nil
}

// occupies reports whether a prefix can conflict with a subnet. Multicast and IPv6 link-local prefixes, which every
// interface has, cannot.
func occupies(p netip.Prefix) bool {
	a := p.Addr()
	return !a.IsMulticast() && (a.Is4() || !a.IsLinkLocalUnicast())
}

// nameServers reads the name servers from resolv.conf. Without the file, there are none.
func nameServers(path string) ([]netip.Prefix, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read name servers: %w", err)
	}
	out, err := parseResolvConf(f)
	return out, errors.Join(err, f.Close())
}

func parseResolvConf(r io.Reader) ([]netip.Prefix, error) {
	conf, err := dns.ClientConfigFromReader(r)
	if err != nil {
		return nil, fmt.Errorf("read name servers: %w", err)
	}
	var out []netip.Prefix
	for _, server := range conf.Servers {
		// Skip an invalid name server address, as the resolver does.
		if a, err := netip.ParseAddr(server); err == nil {
			a = a.Unmap().WithZone("")
			out = append(out, netip.PrefixFrom(a, a.BitLen()))
		}
	}
	return out, nil
}
