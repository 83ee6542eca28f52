package ruleset

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"

	"github.com/weftnet/weft/internal/datapath"
)

// Sets that only the firewall uses. They are in no State.
const (
	SetGuard   datapath.Set = "guard"   // Net (0.0.0.0/0 or ::/0, for the family): the host forwards only for containers
	SetLifted  datapath.Set = "lifted"  // Net (as in guard): the host forwards for everyone despite SetGuard
	SetUplinks datapath.Set = "uplinks" // Link: bridges of other programs that lead to the LAN
)

// field is one part of a set's key or data: a field of Element in a certain form.
type field uint8

const (
	fieldLink     field = iota // Element.Link
	fieldOut                   // Element.Out
	fieldHost                  // Element.Net, a single address
	fieldSubnet                // Element.Net, every address in it
	fieldFamily                // Element.Net, only its family
	fieldProto                 // Element.Proto
	fieldPort                  // Element.Port
	fieldPorts                 // Element.Port and More, every port in it
	fieldTo                    // Element.To
	fieldToPort                // Element.ToPort
	fieldDeny                  // Element.Deny, as a verdict
	fieldMAC                   // Element.MAC
	fieldClass                 // Element.Class
	fieldPriority              // Element.ToPort, as a packet's priority
)

// Set describes one set or map of the tables. Sets with addresses exist once per family; v6
// selects the family.
type Set struct {
	id  uint32 // unique within one transaction
	Set datapath.Set
	v6  bool
	any bool // the host address is "all", and not part of the key
	// Ranged sets hold port ranges. Single ports have their own sets, where the cost of adding
	// an element does not depend on their number.
	Ranged bool
	slot   uint16 // Element.Slot: each has its own set
	Key    []field
	data   []field
	// Counts marks a set that the rules fill themselves, with drop counters or flows. It has no Elements.
	Counts bool
	// size limits such a set; 0 means countedPorts.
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
		{Set: datapath.SetSwitched, Key: []field{fieldLink}},
		{Set: datapath.SetResolver, Key: []field{fieldLink}},
		{Set: datapath.SetConfined, Key: []field{fieldLink}},
		{Set: datapath.SetDiverted, Key: []field{fieldLink}},
		{Set: datapath.SetTunnels, Key: []field{fieldPort}},
		{Set: datapath.SetEncrypted, Key: []field{fieldPort}},
		{Set: SetUplinks, Key: []field{fieldLink}},
		{Set: SetGuard, Key: []field{fieldFamily}},
		{Set: SetLifted, Key: []field{fieldFamily}},
	}
	for _, v6 := range []bool{false, true} {
		defs = append(defs,
			Set{Set: datapath.SetOpen, v6: v6, Key: []field{fieldLink}},
			Set{Set: datapath.SetRouted, v6: v6, Key: []field{fieldLink}},
			Set{Set: datapath.SetRoutedNets, v6: v6, Key: []field{fieldSubnet, fieldLink}},
			Set{Set: datapath.SetExposed, v6: v6, Key: []field{fieldHost, fieldProto, fieldPort}},
			Set{Set: datapath.SetTrusted, v6: v6, Key: []field{fieldLink, fieldHost, fieldProto, fieldPort}},
			Set{Set: datapath.SetMasquerade, v6: v6, Key: []field{fieldSubnet}},
			Set{Set: datapath.SetDivertedNet, v6: v6, Key: []field{fieldSubnet}},
			Set{Set: datapath.SetSNAT, v6: v6, Key: []field{fieldSubnet}, data: []field{fieldTo}},
			Set{Set: datapath.SetHairpin, v6: v6, Key: []field{fieldSubnet, fieldLink}},
			Set{Set: datapath.SetBeside, v6: v6, Key: []field{fieldSubnet, fieldTo}},
			Set{Set: datapath.SetHome, v6: v6, Key: []field{fieldSubnet, fieldLink}},
			Set{Set: datapath.SetReply, v6: v6, Key: []field{fieldLink}},
			Set{Set: datapath.SetAttached, v6: v6, Key: []field{fieldLink, fieldHost}},
			Set{Set: datapath.SetMembers, v6: v6, Key: []field{fieldHost, fieldPort}},
			Set{Set: datapath.SetRelay, v6: v6, Key: []field{fieldHost, fieldPort}, data: []field{fieldTo, fieldToPort}},
			Set{Set: datapath.SetRelayed, v6: v6, Key: []field{fieldHost, fieldTo, fieldPort}},
			Set{Set: datapath.SetRelayAs, v6: v6, Key: []field{fieldHost}, data: []field{fieldTo}},
			Set{Set: datapath.SetDirect, v6: v6, Key: []field{fieldHost, fieldPort}, data: []field{fieldTo}},
			Set{Set: datapath.SetDirectPort, v6: v6, Key: []field{fieldHost, fieldPort}, data: []field{fieldToPort}},
			Set{Set: datapath.SetConfinedAt, v6: v6, Key: []field{fieldLink}, data: []field{fieldTo}},
			Set{Set: datapath.SetReach, v6: v6, Key: []field{fieldSubnet, fieldLink}},
			Set{Set: datapath.SetReachHost, v6: v6, Key: []field{fieldLink, fieldHost}},
			Set{Set: datapath.SetPriority, v6: v6, Key: []field{fieldHost}, data: []field{fieldPriority}},
			Set{Set: datapath.SetNear, v6: v6, Key: []field{fieldHost, fieldTo}},
			Set{Set: datapath.SetPublished, v6: v6, Key: []field{fieldHost, fieldProto, fieldPort}, data: []field{fieldTo, fieldToPort}},
			Set{Set: datapath.SetPublished, v6: v6, any: true, Key: []field{fieldProto, fieldPort}, data: []field{fieldTo, fieldToPort}},
			Set{Set: datapath.SetExposed, v6: v6, Ranged: true, Key: []field{fieldSubnet, fieldProto, fieldPorts}},
			Set{Set: datapath.SetTrusted, v6: v6, Ranged: true, Key: []field{fieldSubnet, fieldProto, fieldPorts, fieldLink}},
			Set{Set: datapath.SetPublished, v6: v6, Ranged: true, Key: []field{fieldSubnet, fieldProto, fieldPorts}, data: []field{fieldTo}},
		)
	}
	// For IPv4, translation serves all ports.
	defs = append(defs,
		Set{Set: datapath.SetHairpinAs, Key: []field{fieldLink}, data: []field{fieldTo}},
		Set{Set: datapath.SetProxied, v6: true, Key: []field{fieldHost, fieldProto, fieldPort}},
		Set{Set: datapath.SetProxied, v6: true, any: true, Key: []field{fieldProto, fieldPort}},
		Set{Set: datapath.SetProxied, v6: true, Ranged: true, Key: []field{fieldSubnet, fieldProto, fieldPorts}},
	)
	for slot := range uint16(datapath.ElsewhereSlots) {
		defs = append(defs, Set{Set: datapath.SetElsewhere, slot: slot, Key: []field{fieldProto, fieldPort}, data: []field{fieldTo, fieldToPort}})
	}
	defs = append(defs, policySets()...)
	return defs
}

// stem returns the set's name without its family.
func (d Set) stem() string {
	n := string(d.Set)
	if d.any {
		n += "_any"
	}
	if d.Ranged {
		n += "_range"
	}
	if d.Set == datapath.SetElsewhere {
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
	case datapath.SetBridges, datapath.SetPass, datapath.SetInternal, datapath.SetOwn, datapath.SetSwitched, datapath.SetResolver, datapath.SetConfined, datapath.SetTunnels, datapath.SetEncrypted, SetUplinks, SetGuard, SetLifted,
		datapath.SetPorts, datapath.SetSenders, datapath.SetDiverted:
		return false
	case datapath.SetPoliced,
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
	slot            uint16
}

// Lookup returns the Lookup of the set.
func (d Set) Lookup() Lookup { return Lookup{d.Set, d.v6, d.any, d.Ranged, d.slot} }

// LookupOf returns the Lookup of the set to which the Element belongs.
func LookupOf(e datapath.Element) Lookup {
	l := Lookup{set: e.Set, ranged: e.More > 0, slot: e.Slot}
	switch {
	case e.Set == SetGuard, e.Set == SetLifted: // one set for both families
	case e.Net.IsValid():
		l.v6 = e.Net.Addr().Is6()
		l.any = (e.Set == datapath.SetPublished || e.Set == datapath.SetProxied) && e.Net.Bits() == 0 && e.More == 0
	}
	if slices.Contains(verdictMaps, e.Set) {
		l.any = e.Proto == 0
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
		Interval: d.Interval(),
		// Among sets with concatenated keys, only those with intervals need the width of
		// each field.
		Concatenation: d.Interval() && len(d.Key) > 1,
	}
	if t := d.fieldType(d.Key[0]); len(d.Key) == 1 && t == nftables.TypeIFName {
		s.KeyByteOrder = binaryutil.NativeEndian // otherwise, nft prints the names as empty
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
func (d Set) width(f field, of []field) int {
	if f == fieldDeny {
		return verdictBytes
	}
	n := int(d.fieldType(f).Bytes)
	if len(of) > 1 {
		n = (n + 3) &^ 3
	}
	return n
}
