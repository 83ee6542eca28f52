package options

import (
	"maps"
	"net/netip"
	"strings"

	"github.com/docker/go-plugins-helpers/ipam"

	"github.com/weftnet/weft/internal/slaac"
)

// dropServersForPlaceholders deletes the options for DHCP and address servers from the request for a subnet of
// placeholders, which weft assigns itself. They are meant for IPv4, but the engine sends them with both pools.
func dropServersForPlaceholders(req ipam.RequestPoolRequest) {
	subnet, err := netip.ParsePrefix(req.Pool)
	if err != nil || !slaac.IsPlaceholder(subnet.Addr()) {
		return
	}
	maps.DeleteFunc(req.Options, func(key, _ string) bool {
		word, _, _ := strings.Cut(key, ".")
		return key == "dhcp" || key == Fallback || word == "server" || isDHCPOption(word)
	})
}
