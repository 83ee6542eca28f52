package record

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
)

// Link names are derived from IDs, not stored. They have 15 bytes, the kernel's limit.
const (
	peerPrefix  = "wfc"
	dummyPrefix = "wfd"
	nameDigits  = 12
)

// BridgeName returns the name of a network's bridge if the user set none.
func BridgeName(networkID string) string { return datapath.BridgePrefix + digits(networkID) }

// HostEnd returns the name of the host's end of an endpoint's veth pair.
func HostEnd(endpointID string) string { return datapath.HostPrefix + digits(endpointID) }

// PeerEnd returns the name of the container's end of an endpoint's veth pair, or of the endpoint's sub-interface.
func PeerEnd(endpointID string) string { return peerPrefix + digits(endpointID) }

// OwnLink returns the name of the host sub-interface on a network's parent.
func OwnLink(networkID string) string { return datapath.HostSubInterfacePrefix + digits(networkID) }

// DummyName returns the name of a network's parent if the user set none.
func DummyName(networkID string) string { return dummyPrefix + digits(networkID) }

// digits returns the short form of an ID as the engine prints it, so that users can find the link. Swarm's IDs are base
// 36, and IDs created at about the same time share long prefixes, so swarm IDs are hashed.
func digits(id string) string {
	if len(id) >= 2*nameDigits && isHex(id) {
		return id[:nameDigits]
	}
	sum := sha256.Sum256([]byte(id))
	return hex.EncodeToString(sum[:])[:nameDigits]
}

func isHex(s string) bool { return strings.Trim(s, "0123456789abcdef") == "" }

// BridgeMAC returns a constant MAC address for a network's bridge. So the containers' neighbor
// entries remain valid if the bridge is recreated, and repair can compare it.
func BridgeMAC(networkID string) datapath.MAC { return datapath.HashMAC("bridge " + networkID) }

// EndpointMACs derives candidate MAC addresses from the IP address, so that neighbor caches remain valid if a container
// returns with the same IP address. For IPv4, the first candidate has the form that the built-in bridge driver uses.
// The other candidates are hashes, in case a user gave the first to another container.
func EndpointMACs(endpointID string, addrs []netip.Prefix) (list []datapath.MAC) {
	for _, a := range addrs {
		if a.Addr().Is4() {
			b := a.Addr().As4()
			list = append(list, datapath.MAC{0x02, 0x42, b[0], b[1], b[2], b[3]})
		}
	}
	for _, a := range addrs {
		list = append(list, datapath.HashMAC("address "+a.Addr().String()))
	}
	return append(list, datapath.HashMAC("endpoint "+endpointID))
}

// hashLinkLocal returns an address in 169.254.0.0/16 (RFC 3927), outside the reserved first and last 256 addresses.
func hashLinkLocal(s string) netip.Addr {
	sum := sha256.Sum256([]byte(s))
	return netip.AddrFrom4([4]byte{169, 254, 1 + sum[8]%254, sum[9]})
}

// hashULA returns an address in fd00::/8 (RFC 4193).
func hashULA(s string) netip.Addr {
	sum := sha256.Sum256([]byte(s))
	a := [16]byte(sum[16:])
	a[0] = 0xfd
	return netip.AddrFrom16(a)
}

// VLANParts returns the links that a parent's name stands for, the lowest first: eth0.10.20 is VLAN
// 20 in VLAN 10 of eth0.
func VLANParts(name string) ([]datapath.Parent, error) {
	if _, err := netip.ParseAddr(name); err == nil {
		return nil, fmt.Errorf("parent %s: name an interface, not an address; ip -br addr shows which has it", name)
	}
	parts := strings.Split(name, ".")
	list := []datapath.Parent{{Name: parts[0]}}
	for i, p := range parts[1:] {
		id, err := strconv.Atoi(p)
		if err != nil || id < 1 || id > 4094 || p[0] < '1' || p[0] > '9' {
			return nil, fmt.Errorf("parent %s does not exist, and %q is not a VLAN ID; "+
				"name an interface that ip link shows, or a VLAN ID of 1 to 4094, as in eth0.10", name, Clip(p))
		}
		list = append(list, datapath.Parent{Name: strings.Join(parts[:i+2], "."), Lower: list[i].Name, VLAN: id})
	}
	if len(list) > 3 {
		return nil, fmt.Errorf("parent %s: more than two VLAN tags; use at most two, as in eth0.10.20", name)
	}
	return list, nil
}

// Short returns an ID as the engine prints it.
func Short(id string) string { return id[:min(len(id), 12)] }

// Identify chooses the addresses of the host sub-interface. The parent's MAC address is part of their hash, because two
// hosts may have networks with the same ID.
func (n *Network) Identify(parent datapath.MAC) {
	seed := "own " + n.ID + " " + parent.String()
	n.OwnMAC = datapath.HashMAC(seed)
	n.Hop4, n.Hop6 = hashLinkLocal(seed), hashULA(seed)
}

// TrialSuffix ends the IDs of the endpoints of `weft test`, which Docker does not know. It is "weft test" in hex.
const TrialSuffix = "776566742074657374"

// IsTrial reports whether an endpoint is one of `weft test`.
func IsTrial(endpointID string) bool { return strings.HasSuffix(endpointID, TrialSuffix) }
