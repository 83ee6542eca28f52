package record

import (
	"fmt"
	"strings"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// Discovery says what the host relays between a bridge network and the LAN.
type Discovery struct {
	MDNS bool `json:",omitempty"`
	SSDP bool `json:",omitempty"`
	WOL  bool `json:",omitempty"`
	// Types are the service types in lower case: "_ipp._tcp" for mDNS, "mediaserver" for SSDP, TypesDefault and
	// TypesAll. An empty list means TypesDefault.
	Types []string `json:",omitempty"`
	// LAN is the host's interface on the LAN; "" means the interface of the default route.
	LAN string `json:",omitempty"`
}

// These keywords in Discovery.Types stand for several service types.
const (
	TypesDefault = "default"
	TypesAll     = "all"
)

const maxDiscoveryTypes = 200

var serviceType = lazyregexp.New(`^(_[a-z0-9_-]{1,62}\._(tcp|udp)|[a-z][a-z0-9_-]{0,63})$`)

// On reports whether anything is relayed.
func (d Discovery) On() bool { return d.MDNS || d.SSDP || d.WOL }

// String returns the value of the option discovery.
func (d Discovery) String() string {
	var list []string
	for i, on := range []bool{d.MDNS, d.SSDP, d.WOL} {
		if on {
			list = append(list, discoveryProtocols[i])
		}
	}
	return strings.Join(list, ",")
}

var discoveryProtocols = []string{"mdns", "ssdp", "wol"}

func setDiscovery(s *settings, v string) error {
	for _, word := range entries(input.Words, v) {
		switch input.Keyword(word) {
		case "mdns":
			s.Discovery.MDNS = true
		case "ssdp":
			s.Discovery.SSDP = true
		case "wol":
			s.Discovery.WOL = true
		default:
			return notAChoice("a protocol", word, discoveryProtocols)
		}
	}
	return nil
}

func setDiscoveryTypes(s *settings, v string) error {
	for _, word := range entries(input.Words, v) {
		t := strings.ToLower(word)
		if !serviceType().MatchString(t) {
			return fmt.Errorf("%q is not a service type; write it as _ipp._tcp (mDNS) or MediaServer (SSDP), or write default or all", Clip(word))
		}
		s.Discovery.Types = append(s.Discovery.Types, t)
		if len(s.Discovery.Types) > maxDiscoveryTypes {
			return fmt.Errorf("more than %d types; list fewer, or write all", maxDiscoveryTypes)
		}
	}
	return nil
}

func setDiscoveryLAN(s *settings, v string) error {
	s.Discovery.LAN = v
	return checkLinkName(v, 15)
}
