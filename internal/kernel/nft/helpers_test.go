package nft

import (
	"fmt"
	"io"
	"net/netip"

	"github.com/sirupsen/logrus"
)

func quiet() *logrus.Logger {
	l := logrus.New()
	l.SetOutput(io.Discard)
	return l
}

// anyHost has the prefix for all addresses of each family.
var anyHost = [2]netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}

func hostPrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// subnet returns subnet number n of each family, with an address in it.
func subnet(n, last int) [2]netip.Prefix {
	return [2]netip.Prefix{
		netip.MustParsePrefix(fmt.Sprintf("10.%d.0.%d/24", n, last)),
		netip.MustParsePrefix(fmt.Sprintf("fd00:%d::%d/64", n, last)),
	}
}
