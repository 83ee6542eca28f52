package create

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
	"github.com/weftnet/weft/overlay"
)

const (
	// firstVNI keeps derived VNIs above those that people choose.
	firstVNI = 1 << 20
	// subnetBits is the prefix length of the subnets that the first host chooses.
	subnetBits  = 20
	unencrypted = "none"
	// dockerVNI is the built-in overlay driver's name for the option vni.
	dockerVNI = "com.docker.network.driver.overlay.vxlanid_list"
)

// subnetRanges are the ranges from which the first host chooses. The first is far from the defaults of Docker,
// Kubernetes and home routers. The second, which Docker skips, is for hosts whose VPN takes all of 10.0.0.0/8.
var subnetRanges = []netip.Prefix{netip.MustParsePrefix("10.160.0.0/11"), netip.MustParsePrefix("172.16.0.0/16")}

// nameHash must never change: hosts of different releases find each other's networks by it.
func nameHash(name string) uint32 {
	sum := sha256.Sum256([]byte(name))
	return binary.BigEndian.Uint32(sum[:])
}

func derivedVNI(name string) uint32 { return firstVNI + nameHash(name)%(cluster.MaxVNI-firstVNI+1) }

func (n network) vniOption() string { return cmp.Or(n.options["vni"], n.options[dockerVNI]) }

// vni returns the VNI in the options, or else the one that follows from the name.
func (n network) vni() (uint32, error) {
	text := n.vniOption()
	if text == "" {
		return derivedVNI(n.name), nil
	}
	vni, err := strconv.ParseUint(strings.TrimSpace(text), 10, 24)
	if err != nil || vni == 0 {
		return 0, argumentErrorf("-o vni=%s: not a VNI; use 1 to %d, or leave it out", text, cluster.MaxVNI)
	}
	return uint32(vni), nil
}

// encryptionOf returns a value of the option encrypted as hosts advertise it.
func encryptionOf(option string) string {
	on, isBool := input.Bool(cmp.Or(option, "true"))
	switch {
	case on:
		return "wireguard"
	case isBool:
		return unencrypted
	}
	return input.Keyword(option)
}

// usedSubnet is a subnet that this host has or routes.
type usedSubnet struct {
	subnet netip.Prefix
	by     string
}

// clash describes what overlaps a subnet on this host, or returns "".
func clash(used []usedSubnet, subnet netip.Prefix) string {
	for _, u := range used {
		if u.subnet.Overlaps(subnet) {
			return fmt.Sprintf("%s of %s", u.subnet, u.by)
		}
	}
	return ""
}

// freeSubnet returns a subnet that this host does not use. The search begins at a place that follows from the name, so
// hosts that create a network at once choose alike, and different networks rarely do.
func freeSubnet(name string, used []usedSubnet) (netip.Prefix, bool) {
	for _, r := range subnetRanges {
		first := binary.BigEndian.Uint32(r.Addr().AsSlice())
		count := uint32(1) << (subnetBits - r.Bits())
		for i := range count {
			index := (nameHash(name) + i) % count
			var addr [4]byte
			binary.BigEndian.PutUint32(addr[:], first+index<<(32-subnetBits))
			subnet := netip.PrefixFrom(netip.AddrFrom4(addr), subnetBits)
			if clash(used, subnet) == "" {
				return subnet, true
			}
		}
	}
	return netip.Prefix{}, false
}

// planOverlay completes a request for an overlay network. hasNames means that the plugin has Docker's socket.
func planOverlay(r Request, s cluster.Survey, used []usedSubnet, hasNames bool) (n network, err error) {
	n = r.given.clone()
	switch {
	case !s.Clustered:
		err = errors.New("--overlay: this host is in no cluster; first type `weft cluster token` on one host, and `weft cluster join TOKEN` on the others")
	case len(s.Hosts) > 0:
		err = n.follow(s.Hosts[0], used)
	default:
		err = n.begin(s, used)
	}
	if err != nil {
		return n, err
	}
	n.options["mode"] = "overlay"
	if n.vniOption() == "" {
		n.options["vni"] = fmt.Sprint(derivedVNI(n.name))
	}
	if hasNames && n.allowsDNS() {
		setDefault(n.options, "dns", "true")
	}
	// The gateway is reserved even without DNS, because a later host may serve names there.
	n.gateway = cmp.Or(n.gateway, n.subnets[0].Addr().Next())
	return n, n.checkGateway()
}

// begin chooses the settings of a network that no other host has.
func (n *network) begin(s cluster.Survey, used []usedSubnet) error {
	if first, _ := input.Bool(n.ipam[options.First]); s.Incomplete != "" && !first {
		return fmt.Errorf("network %s: another host may have it, but %s; if none has it, add --ipam-opt %s=true", n.name, s.Incomplete, options.First)
	}
	setDefault(n.ipam, "space", n.name)
	if len(n.subnets) > 0 {
		if other := clash(used, n.subnets[0]); other != "" {
			return argumentErrorf("--subnet %s: overlaps %s; choose another, or leave it out", n.subnets[0], other)
		}
		return nil
	}
	subnet, ok := freeSubnet(n.name, used)
	if !ok {
		return fmt.Errorf("network %s: this host uses or routes all of %s and %s; add a subnet that is free on all hosts, as in --subnet 192.168.224.0/20",
			n.name, subnetRanges[0], subnetRanges[1])
	}
	n.subnets = []netip.Prefix{subnet}
	return nil
}

// follow takes the settings of another host.
func (n *network) follow(other cluster.Settings, used []usedSubnet) error {
	there := fmt.Sprintf("network %s: host %s has it", n.name, other.Name)
	name := sharedSpace(other)
	if name == "" {
		return fmt.Errorf("%s without one pool of addresses for all hosts; use docker network create, with the options that it has there", there)
	}
	if n.vniOption() == "" && name != cmp.Or(n.ipam["space"], n.name) {
		return fmt.Errorf("network %s: host %s uses the VNI of that name for %s; choose another name", n.name, other.Name, name)
	}
	if len(n.subnets) > 0 && !slices.Contains(other.Subnets, n.subnets[0]) {
		return fmt.Errorf("%s with subnet %s; leave --subnet out", there, other.Subnets[0])
	}
	if asked, ok := n.options["encrypted"]; ok && encryptionOf(asked) != other.Encryption {
		return fmt.Errorf("%s with encryption %s, not %s; create it again there, or leave the option out", there, other.Encryption, encryptionOf(asked))
	}
	for _, subnet := range other.Subnets {
		if subnet != subnet.Masked() || !subnet.Addr().IsGlobalUnicast() || subnet.Bits() < 8 {
			return fmt.Errorf("%s with the unusable subnet %s; create it again there", there, subnet)
		}
		if mine := clash(used, subnet); mine != "" {
			return fmt.Errorf("%s with subnet %s, which overlaps %s here; remove that, or create %s again there with a --subnet that is free on all hosts",
				there, subnet, mine, n.name)
		}
	}
	n.subnets = other.Subnets
	setDefault(n.ipam, "space", name)
	if other.Port != overlay.Port && other.Port != datapath.EncryptedPort { // The plugin chooses these two by itself.
		setDefault(n.options, "port", fmt.Sprint(other.Port))
	}
	if other.Encryption != unencrypted { // Another host never overrides this host's setting ENCRYPT with clear text.
		setDefault(n.options, "encrypted", other.Encryption)
	}
	return nil
}

// sharedSpace returns the name of the address space that a host advertises, or "" if it has no valid one.
func sharedSpace(s cluster.Settings) string {
	if len(s.Spaces) == 0 || len(s.Subnets) == 0 {
		return ""
	}
	name, _, _ := strings.Cut(string(s.Spaces[0]), "/")
	name, ok := strings.CutPrefix(cluster.Space(name).Option(), "space=")
	if !ok || space.CheckName(name) != nil {
		return ""
	}
	return name
}

// disagreement describes a host that has created the network separately from this one, or returns "".
func disagreement(s cluster.Survey) string {
	if s.Own == nil {
		return ""
	}
	own := cluster.Advertisement{Spaces: s.Own.Spaces}
	for _, other := range s.Hosts {
		var what string
		switch {
		case !slices.Equal(s.Own.Subnets, other.Subnets):
			what = "another subnet"
		case s.Own.Encryption != other.Encryption:
			what = "encryption " + other.Encryption
		case s.Own.Port != other.Port:
			what = "another port"
		case own.Apart(cluster.Advertisement{Spaces: other.Spaces}) != "":
			what = "its own pool of the same addresses"
		default:
			continue
		}
		return fmt.Sprintf("host %s has created it separately, with %s", other.Name, what)
	}
	return ""
}

// overlaySummary says which hosts have a network, and what to type on the others.
func (c Command) overlaySummary(r Request, n network, s cluster.Survey) (lines []string) {
	if n.options["dns"] == "" && n.allowsDNS() {
		lines = c.namesAdvice(r, n)
	}
	if len(s.Hosts) > 0 {
		var names []string
		for _, other := range s.Hosts {
			names = append(names, other.Name)
		}
		slices.Sort(names)
		lines = append(lines, "It is shared with "+strings.Join(names, ", ")+".")
		if len(s.OtherPolicy) > 0 {
			hosts := strings.Join(slices.Sorted(slices.Values(s.OtherPolicy)), ", ")
			lines = append(lines, "It has another policy on "+hosts+". Each host protects its own containers by its own policy.")
		}
		return lines
	}
	r.given = r.given.clone()
	r.given.subnets = nil
	delete(r.given.options, "encrypted")
	delete(r.given.options, "port")
	delete(r.given.ipam, options.First)
	if r.given.vniOption() == "" && n.vniOption() != fmt.Sprint(derivedVNI(n.name)) {
		r.given.options["vni"] = n.vniOption()
	}
	before := "`weft cluster join`"
	if n.servesNames() && c.HasNames {
		before += " and, for names, `" + c.installation(r).Adapt(grantSocket) + "`"
	}
	return append(lines, "This is its only host so far. On the others, after "+before+":", "  "+r.line())
}
