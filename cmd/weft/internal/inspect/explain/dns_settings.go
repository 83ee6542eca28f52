package explain

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/internal/engine"
)

// DNSSettings says where a container sends its DNS queries.
type DNSSettings struct {
	OnlyEmbedded  bool // whether its resolv.conf has Docker's DNS server and no other
	HasOwnServers bool // whether it has --dns
}

// ReadDNSSettings returns the settings of an inspected container.
func ReadDNSSettings(c engine.Container) DNSSettings {
	config, _ := stubresolver.ReadResolvConf(c.ResolvConfPath) // A file that cannot be read is not Docker's own.
	return DNSSettings{OnlyEmbedded: hasOnlyEmbeddedDNS(config), HasOwnServers: len(c.HostConfig.DNS) > 0}
}

func hasOnlyEmbeddedDNS(config stubresolver.Config) bool {
	return slices.Equal(config.Servers, []netip.Addr{embeddedDNS})
}
