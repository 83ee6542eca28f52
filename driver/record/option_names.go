package record

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/input"
)

// maxNames limits the entries of -o names=, because each DNS query searches all of them.
const maxNames = 64

// Name is one entry of -o names=.
type Name struct {
	Pattern   string // a DNS name, or "*." and a domain for all names below it
	Container string // a name or alias of containers on the network
}

// Names is the value of -o names=, in lower case.
type Names []Name

// String returns the list as users write it.
func (l Names) String() string {
	parts := make([]string, len(l))
	for i, n := range l {
		parts[i] = n.Pattern + "=" + n.Container
	}
	return strings.Join(parts, ",")
}

// Match returns the entry for a lower-case name: an exact match, or else the longest matching wildcard.
func (l Names) Match(name string) (best Name, ok bool) {
	for _, n := range l {
		if n.Pattern == name {
			return n, true
		}
		if suffix, wild := strings.CutPrefix(n.Pattern, "*"); wild && strings.HasSuffix(name, suffix) && len(n.Pattern) > len(best.Pattern) {
			best, ok = n, true
		}
	}
	return best, ok
}

// IsDNSName reports whether a name consists of labels of 1 to 63 lower-case letters, digits, hyphens and underscores.
func IsDNSName(name string) bool {
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > 63 || strings.Trim(label, "-_0123456789abcdefghijklmnopqrstuvwxyz") != "" {
			return false
		}
	}
	return len(name) < 254
}

func setNames(s *settings, v string) error {
	for _, entry := range entries(input.List, strings.ToLower(v)) {
		pattern, container, _ := strings.Cut(entry, "=")
		n := Name{strings.TrimSuffix(strings.TrimSpace(pattern), "."), strings.TrimSpace(container)}
		_, notAddress := netip.ParseAddr(n.Container)
		switch {
		case notAddress == nil:
			return fmt.Errorf("%s is an address; write the name of a container, or use --add-host", Clip(n.Container))
		case !IsDNSName(strings.TrimPrefix(n.Pattern, "*.")) || !IsDNSName(n.Container):
			return fmt.Errorf("%q is not NAME=CONTAINER; write shop.test=web or *.shop.test=web, with commas between entries", Clip(entry))
		case slices.ContainsFunc(s.Names, func(o Name) bool { return o.Pattern == n.Pattern }):
			return fmt.Errorf("%s is listed twice; remove one, or give the containers a common alias", Clip(n.Pattern))
		case len(s.Names) == maxNames:
			return fmt.Errorf("more than %d entries; use a wildcard such as *.shop.test=web", maxNames)
		}
		s.Names = append(s.Names, n)
	}
	if s.dnsGiven && !s.DNS { // options are applied in alphabetical order, so the option dns is already parsed here
		return errors.New("has no effect with dns=false; remove one of the two")
	}
	s.DNS = true
	return nil
}

func setDNS(s *settings, v string) (err error) {
	s.dnsGiven = true
	s.DNS, err = parseBool(v)
	return err
}

// DNSOption returns the name of the option that enabled DNS, for error messages. -o names= implies dns=true.
func (o Options) DNSOption() string {
	if len(o.Names) > 0 {
		return "names"
	}
	return "dns"
}

// HasGatewayDNS reports whether the DNS server of dns=true listens at the network's gateways. With egress_allow, it does
// not: the egress proxy gets all queries, and asks that server only for the names of containers.
func (o Options) HasGatewayDNS() bool { return o.DNS && len(o.EgressAllow) == 0 }
