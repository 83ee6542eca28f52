package engine

import (
	"time"

	"github.com/weftnet/weft/internal/dockerversion"
)

// debian12Version is the version of Debian 12's engine, with and without its security updates.
const debian12Version = "20.10.24+dfsg1"

// debian12Backport is the build time of Debian 12's +deb12u2, the first package with the fix for CVE-2024-29018.
// Debian takes it from the package's changelog, so all architectures have the same.
var debian12Backport = time.Date(2026, time.December, 22, 10, 7, 49, 0, time.UTC)

// WithholdsDNS reports whether the engine is known to forward no DNS query of a container without an IPv4 gateway, not
// even to the servers of --dns. That came with the fix for CVE-2024-29018.
//
// Upstream: Docker 23.0.11, 25.0.5, 26.0.0 (not 20.10.27, 23.0.10, 24.0.9, 25.0.4): libnetwork/endpoint.go, sbJoin.
func (e *Engine) WithholdsDNS() bool {
	if e.Version == debian12Version {
		built, err := time.Parse(time.RFC3339Nano, e.BuildTime)
		return err == nil && !built.Before(debian12Backport)
	}
	switch e.MajorVersion() {
	case 23:
		return e.isAtLeast(23, 0, 11)
	case 25:
		return e.isAtLeast(25, 0, 5)
	case 26:
		return !e.ForwardsDNS()
	}
	return false
}

// ForwardsDNS reports whether the engine is known to forward such queries. An earlier engine may do so too, but its
// distribution can add the fault with any update.
//
// Upstream: Docker 26.1.3: libnetwork/resolver.go, forwardExtDNS.
func (e *Engine) ForwardsDNS() bool { return e.isAtLeast(26, 1, 3) }

// ResolvesFromHost reports whether the engine queries all DNS servers of the host from the host's namespace, for
// containers that have a default route and no --dns. Earlier engines do so only for servers at a loopback address.
//
// Upstream: Docker 28.5.2: libnetwork/internal/resolvconf/resolvconf.go, TransformForIntNS.
func (e *Engine) ResolvesFromHost() bool { return e.isAtLeast(28, 0, 0) }

// isAtLeast reports whether the engine has this version or a later one.
func (e *Engine) isAtLeast(major, minor, patch int) bool {
	return dockerversion.Parse(e.Version).AtLeast(major, minor, patch)
}
