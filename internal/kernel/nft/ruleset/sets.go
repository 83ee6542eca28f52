package ruleset

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"

	"github.com/weftnet/weft/internal/datapath"
)

// Only the firewall itself uses these sets. They never appear in a datapath.State.
const (
	SetGuard   datapath.Set = "guard"   // SetGuard (Net 0.0.0.0/0 or ::/0) has the families in which the host forwards only for containers
	SetLifted  datapath.Set = "lifted"  // SetLifted (Net as in SetGuard) has the families in which the host forwards for everyone despite SetGuard
	SetUplinks datapath.Set = "uplinks" // SetUplinks (Link) has the bridges of other programs that lead to the LAN
	// SetYielding (Net as in SetGuard) has the families whose guard ends when another program turns forwarding on. No rule
	// consults it.
	SetYielding datapath.Set = "yielding"
	// SetEngineBridges (Link) has Docker's own bridges, if all their ports are veths.
	SetEngineBridges datapath.Set = "engine_bridges"
	// SetEncrypting (Link) has the instance's WireGuard device and XFRM interface. No rule consults it. It keeps the
	// rules of encryption in the kernel, because these links may outlive the last encrypted network.
	SetEncrypting datapath.Set = "encrypting"
	// SetExempt (Net) has the subnets and addresses of containers while another program has policy routing.
	SetExempt datapath.Set = "exempt"
	// SetMDNSFiltered (Link) has the host sub-interfaces whose mDNS responses a chain of netdev weft keeps off the LAN.
	SetMDNSFiltered datapath.Set = "mdns_filtered"
)

// Private reports whether only the firewall itself uses a set.
func Private(set datapath.Set) bool {
	return slices.Contains([]datapath.Set{SetGuard, SetLifted, SetUplinks, SetEngineBridges, SetEncrypting, SetExempt}, set) ||
		set == SetMDNSFiltered || set == SetYielding || set == datapath.SetForeignPorts
}

// field is one part of a set's key or data: a field of Element in a certain form.
type field uint8

const (
	fieldLink     field = iota // the value of Element.Link
	fieldOut                   // the value of Element.Out
	fieldHost                  // Element.Net as a single address
	fieldSubnet                // Element.Net as the range of all its addresses
	fieldFamily                // the IP family of Element.Net
	fieldProto                 // the value of Element.Proto
	fieldPort                  // the value of Element.Port
	fieldPorts                 // the port range that Element.Port and Element.More describe
	fieldTo                    // the value of Element.To
	fieldToPort                // the value of Element.ToPort
	fieldDeny                  // Element.Deny, as a verdict
	fieldMAC                   // the value of Element.MAC
	fieldClass                 // the value of Element.Class
	fieldPriority              // Element.ToPort, as a packet's priority
)

// Set describes one set or map of the tables. Sets with addresses exist once per family; v6
// selects the family.
type Set struct {
	id  uint32 // the set's ID, unique within one transaction
	Set datapath.Set
	v6  bool
	any bool // the set is for ports published on all host addresses, so the address is not in the key
	// Ranged sets hold port ranges. Single ports have their own sets, where the cost of adding
	// an element does not depend on their number.
	Ranged bool
	block  uint16 // the Element.More that a verdict map holds; see datapath.PortBlocks
	slot   uint16 // the Element.Slot that the set holds; each slot has its own set
	Key    []field
	data   []field
	// Spare marks the backup of a set, which the rules consult next. It holds the elements while the firewall empties
	// and refills the main set, and is empty at other times.
	Spare bool
	// Constant has the entries of a set that never changes. It has no Elements.
	Constant []nftables.SetElement
	// Counts marks a set that the rules fill themselves, with drop counters or flows. It has no Elements.
	Counts bool
	// Attempts is set for a set with Counts that records connections, and is the kind of its entries.
	Attempts *datapath.AttemptKind
	// Servers marks a set with the ports of the recorded servers. Only a new attempt fills it, so it must stay as long as
	// the attempts do. Otherwise, replies count as requests when the recording resumes.
	Servers bool
	// size limits the entries of a set with Counts; 0 means countedPorts.
	size  uint32
	Table *nftables.Table
}

// setDefs returns every set of the table inet weft.
func setDefs() []Set {
	defs := []Set{
		{Set: datapath.SetBridges, Key: []field{fieldLink}},
		{Set: datapath.SetPass, Key: []field{fieldLink, fieldOut}},
		{Set: datapath.SetInternal, Key: []field{fieldLink}},
		{Set: datapath.SetOwn, Key: []field{fieldLink}},
		{Set: datapath.SetLANParents, Key: []field{fieldLink, fieldOut}},
		{Set: datapath.SetPortsOnly, Key: []field{fieldLink}},
		{Set: datapath.SetSwitched, Key: []field{fieldLink}},
		{Set: datapath.SetResolver, Key: []field{fieldLink}},
		{Set: datapath.SetConfined, Key: []field{fieldLink}},
		{Set: datapath.SetDiverted, Key: []field{fieldLink}},
		{Set: datapath.SetDivertedPorts, Key: []field{fieldLink}},
		{Set: datapath.SetHostFirewall, Key: []field{fieldLink}},
		{Set: datapath.SetTunnels, Key: []field{fieldPort}},
		{Set: datapath.SetEncrypted, Key: []field{fieldPort}},
		{Set: datapath.SetVPNLinks, Key: []field{fieldLink}},
		{Set: SetUplinks, Key: []field{fieldLink}},
		{Set: SetEngineBridges, Key: []field{fieldLink}},
		{Set: SetMDNSFiltered, Key: []field{fieldLink}},
		{Set: SetEncrypting, Key: []field{fieldLink}},
		{Set: SetGuard, Key: []field{fieldFamily}},
		{Set: SetLifted, Key: []field{fieldFamily}},
		{Set: SetYielding, Key: []field{fieldFamily}},
	}
	for _, v6 := range []bool{false, true} {
		defs = append(defs,
			Set{Set: datapath.SetOpen, v6: v6, Key: []field{fieldLink}},
			Set{Set: datapath.SetRouted, v6: v6, Key: []field{fieldLink}},
			Set{Set: datapath.SetRoutedNets, v6: v6, Key: []field{fieldSubnet, fieldLink}},
			Set{Set: datapath.SetRoutedSubnets, v6: v6, Key: []field{fieldSubnet}},
			Set{Set: datapath.SetExposed, v6: v6, Key: []field{fieldHost, fieldProto, fieldPort}},
			Set{Set: datapath.SetTrusted, v6: v6, Key: []field{fieldLink, fieldHost, fieldProto, fieldPort}},
			Set{Set: datapath.SetMasquerade, v6: v6, Key: []field{fieldSubnet}},
			Set{Set: datapath.SetDivertedNet, v6: v6, Key: []field{fieldSubnet}},
			Set{Set: datapath.SetPrivateOnly, v6: v6, Key: []field{fieldLink, fieldHost}},
			Set{Set: SetExempt, v6: v6, Key: []field{fieldSubnet}},
			Set{Set: datapath.SetSNAT, v6: v6, Key: []field{fieldSubnet}, data: []field{fieldTo}},
			Set{Set: datapath.SetHairpin, v6: v6, Key: []field{fieldSubnet, fieldLink}},
			Set{Set: datapath.SetOtherSubnets, v6: v6, Key: []field{fieldSubnet, fieldTo}},
			Set{Set: datapath.SetNoDefaultRoute, v6: v6, Key: []field{fieldHost}},
			Set{Set: datapath.SetHasRoute, v6: v6, Key: []field{fieldSubnet, fieldTo}},
			Set{Set: datapath.SetHome, v6: v6, Key: []field{fieldSubnet, fieldLink}},
			Set{Set: datapath.SetReply, v6: v6, Key: []field{fieldLink}},
			Set{Set: datapath.SetAttached, v6: v6, Key: []field{fieldLink, fieldHost}},
			Set{Set: datapath.SetPortsOnlyEndpoints, v6: v6, Key: []field{fieldHost}},
			Set{Set: datapath.SetMembers, v6: v6, Key: []field{fieldHost, fieldPort}},
			Set{Set: datapath.SetVPNMembers, v6: v6, Key: []field{fieldHost, fieldPort}},
			Set{Set: datapath.SetRelay, v6: v6, Key: []field{fieldHost, fieldPort}, data: []field{fieldTo, fieldToPort}},
			Set{Set: datapath.SetRelayed, v6: v6, Key: []field{fieldHost, fieldTo, fieldPort}},
			Set{Set: datapath.SetRelayAs, v6: v6, Key: []field{fieldHost}, data: []field{fieldTo}},
			Set{Set: datapath.SetDirect, v6: v6, Key: []field{fieldHost, fieldPort}, data: []field{fieldTo}},
			Set{Set: datapath.SetDirectPort, v6: v6, Key: []field{fieldHost, fieldPort}, data: []field{fieldToPort}},
			Set{Set: datapath.SetConfinedAt, v6: v6, Key: []field{fieldLink}, data: []field{fieldTo}},
			Set{Set: datapath.SetConfinedNet, v6: v6, Key: []field{fieldSubnet}},
			Set{Set: datapath.SetDNS, v6: v6, Key: []field{fieldLink, fieldHost}},
			Set{Set: datapath.SetReach, v6: v6, Key: []field{fieldSubnet, fieldLink}},
			Set{Set: datapath.SetReachHost, v6: v6, Key: []field{fieldLink, fieldHost}},
			Set{Set: datapath.SetPriority, v6: v6, Key: []field{fieldHost}, data: []field{fieldPriority}},
			Set{Set: datapath.SetLANSource, v6: v6, Key: []field{fieldLink, fieldHost}, data: []field{fieldTo}},
			Set{Set: datapath.SetNear, v6: v6, Key: []field{fieldHost, fieldTo}},
			Set{Set: datapath.SetPublished, v6: v6, Key: []field{fieldHost, fieldProto, fieldPort}, data: []field{fieldTo, fieldToPort}},
			Set{Set: datapath.SetPublished, v6: v6, any: true, Key: []field{fieldProto, fieldPort}, data: []field{fieldTo, fieldToPort}},
			Set{Set: datapath.SetExposed, v6: v6, Ranged: true, Key: []field{fieldSubnet, fieldProto, fieldPorts}},
			Set{Set: datapath.SetTrusted, v6: v6, Ranged: true, Key: []field{fieldSubnet, fieldProto, fieldPorts, fieldLink}},
			Set{Set: datapath.SetPublished, v6: v6, Ranged: true, Key: []field{fieldSubnet, fieldProto, fieldPorts}, data: []field{fieldTo}},
		)
	}
	// The proxied sets exist only for IPv6, because DNAT serves all IPv4 ports.
	defs = append(defs,
		Set{Set: datapath.SetLANEndpoints, Key: []field{fieldHost}},
		Set{Set: datapath.SetPrivateOnlyAt, Key: []field{fieldHost}},
		Set{Set: datapath.SetHairpinAs, Key: []field{fieldLink}, data: []field{fieldTo}},
		Set{Set: datapath.SetProxied, v6: true, Key: []field{fieldHost, fieldProto, fieldPort}},
		Set{Set: datapath.SetProxied, v6: true, any: true, Key: []field{fieldProto, fieldPort}},
		Set{Set: datapath.SetProxied, v6: true, Ranged: true, Key: []field{fieldSubnet, fieldProto, fieldPorts}},
	)
	for slot := range uint16(datapath.RemotePortSlots) {
		defs = append(defs, Set{Set: datapath.SetRemotePorts, slot: slot, Key: []field{fieldProto, fieldPort}, data: []field{fieldTo, fieldToPort}})
	}
	defs = append(defs, policySets()...)
	defs = append(defs, portRuleSets()...)
	defs = append(defs, betweenBridgesSets()...)
	defs = append(defs, routedRecordingSets()...)
	return defs
}

// spareSuffix ends the name of a spare set, before its family.
const spareSuffix = "_spare"

// stem returns the set's name without its family.
func (d Set) stem() string {
	n := string(d.Set)
	if d.any {
		n += "_any"
	}
	if d.Ranged {
		n += "_range"
	}
	n += blockSuffix(d.block)
	if d.Spare {
		n += spareSuffix
	}
	if d.Set == datapath.SetRemotePorts {
		n += fmt.Sprintf("_%c", 'a'+d.slot)
	}
	return n
}

// Name returns the set's name in the kernel.
func (d Set) Name() string {
	n := d.stem()
	switch {
	case !d.perFamily():
		return n
	case d.v6:
		return n + "6"
	}
	return n + "4"
}

// perFamily reports whether the set exists for each family.
func (d Set) perFamily() bool {
	switch d.Set {
	case datapath.SetBridges, datapath.SetPass, datapath.SetInternal, datapath.SetOwn, datapath.SetSwitched, datapath.SetResolver,
		datapath.SetVPNLinks,
		datapath.SetConfined, datapath.SetTunnels, datapath.SetEncrypted, SetUplinks, SetEncrypting, SetGuard, SetLifted, SetYielding,
		datapath.SetPorts, datapath.SetSenders, datapath.SetDiverted, SetEngineBridges, SetMDNSFiltered, datapath.SetPortsOnly,
		datapath.SetLANParents, datapath.SetDivertedPorts, datapath.SetForeignPorts:
		return false
	case datapath.SetPoliced, datapath.SetHostFirewall, datapath.SetFrameTwins, datapath.SetFrameRecorded,
		datapath.SetFramePort, datapath.SetFrameInto, datapath.SetFrameOutOf, datapath.SetFrameShutIn, datapath.SetFrameShutOut:
		return false
	default:
		return !d.Counts
	}
}

// Interval reports whether the elements are ranges. They have the subnet first, if there is one.
func (d Set) Interval() bool { return d.subnets() || slices.Contains(d.Key, fieldPorts) }

func (d Set) subnets() bool { return slices.Contains(d.Key, fieldSubnet) }

// Lookup identifies the set of an Element.
type Lookup struct {
	set             datapath.Set
	v6, any, ranged bool
	block           uint16
	slot            uint16
}

// Lookup returns the Lookup of the set.
func (d Set) Lookup() Lookup { return Lookup{d.Set, d.v6, d.any, d.Ranged, d.block, d.slot} }

// LookupOf returns the Lookup of the set to which the Element belongs.
func LookupOf(e datapath.Element) Lookup {
	l := Lookup{set: e.Set, ranged: e.More > 0 || e.Set.HasPortRules(), slot: e.Slot}
	switch {
	case e.Set == SetGuard, e.Set == SetLifted, e.Set == SetYielding: // these sets hold the elements of both IP families
	case e.Net.IsValid():
		l.v6 = e.Net.Addr().Is6()
		l.any = (e.Set == datapath.SetPublished || e.Set == datapath.SetProxied) && e.Net.Bits() == 0 && e.More == 0
	}
	if slices.Contains(verdictMaps, e.Set) {
		l.any, l.ranged, l.block = e.Proto == 0, false, e.More
	}
	return l
}

// NFT returns the set in the form of google/nftables.
func (d Set) NFT() *nftables.Set {
	s := &nftables.Set{
		Table:    d.Table,
		ID:       d.id,
		Name:     d.Name(),
		KeyType:  d.datatype(d.Key),
		IsMap:    len(d.data) > 0,
		Constant: d.Constant != nil,
		Interval: d.Interval(),
		// Among sets with concatenated keys, only those with intervals need the width of
		// each field.
		Concatenation: d.Interval() && len(d.Key) > 1,
	}
	if t := d.fieldType(d.Key[0]); len(d.Key) == 1 && t == nftables.TypeIFName {
		s.KeyByteOrder = binaryutil.NativeEndian // without a byte order, nft prints interface names as empty strings
	}
	if s.IsMap {
		s.DataType = d.datatype(d.data)
	}
	if d.Counts {
		s.Dynamic, s.HasTimeout, s.Size = true, true, cmp.Or(d.size, countedPorts)
	}
	return s
}

func (d Set) datatype(fields []field) nftables.SetDatatype {
	types := make([]nftables.SetDatatype, len(fields))
	for i, f := range fields {
		types[i] = d.fieldType(f)
	}
	if len(types) == 1 {
		return types[0]
	}
	return nftables.MustConcatSetType(types...)
}

func (d Set) fieldType(f field) nftables.SetDatatype {
	switch f {
	case fieldLink, fieldOut:
		return nftables.TypeIFName
	case fieldFamily:
		return nftables.TypeNFProto
	case fieldProto:
		return nftables.TypeInetProto
	case fieldPort, fieldPorts, fieldToPort:
		return nftables.TypeInetService
	case fieldDeny:
		return nftables.TypeVerdict
	case fieldMAC:
		return nftables.TypeEtherAddr
	case fieldClass, fieldPriority:
		return nftables.TypeClassID
	case fieldHost, fieldSubnet, fieldTo:
	}
	if d.v6 {
		return nftables.TypeIP6Addr
	}
	return nftables.TypeIPAddr
}

// width returns the number of bytes of a field. In a concatenation, each field starts at a
// register, so at a multiple of four bytes.
func (d Set) width(f field, fields []field) int {
	if f == fieldDeny {
		return verdictBytes
	}
	n := int(d.fieldType(f).Bytes)
	if len(fields) > 1 {
		n = (n + 3) &^ 3
	}
	return n
}
