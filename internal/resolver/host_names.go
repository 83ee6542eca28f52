package resolver

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// hostPort is the port of weft's DNS server for the host. It is not 53, which the host's resolver may have bound on all
// addresses. It is below 1024, so that no unprivileged user can impersonate a stopped plugin.
const hostPort = 153

// HostAddress returns the loopback address on which an instance serves DNS to the host.
func HostAddress(in datapath.Instance) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, byte(in.Group >> 16), byte(in.Group >> 8), byte(in.Group)}), hostPort)
}

// IsPrivate reports whether a name is below a domain that is reserved for private use.
func IsPrivate(name string) bool {
	return strings.HasSuffix(name, ".test") || strings.HasSuffix(name, ".internal") || strings.HasSuffix(name, ".home.arpa")
}

var probePattern = lazyregexp.New(`^weft-probe-[0-9a-f]{8}\.`)

// IsProbeName reports whether a name comes from [NewProbeName]. weft's DNS server for the host answers such a name
// with its own address.
func IsProbeName(name string) bool { return probePattern().MatchString(name) }

// NewProbeName returns a random name below a domain, which no cache has. Looking it up shows whether the host's resolver
// forwards that domain to weft.
func NewProbeName(domain string) string {
	return fmt.Sprintf("weft-probe-%08x.%s", rand.Uint32(), domain)
}
