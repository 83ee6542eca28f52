package datapath

import (
	"fmt"
	"hash/fnv"
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// TableName is the default instance's table in the inet family, and the start of other instances'
// table names. An instance owns everything in its table.
const TableName = "weft"

// AcceptMark is the bit in a packet's mark by which weft's forward chain tells the hook in other
// programs' chains that weft allows the packet.
const AcceptMark = 0x10000000

// DefaultInstance is the instance whose name is not part of its objects' names.
const DefaultInstance = "local"

// Group is the link group of all links that the default instance creates, and of no others. It
// identifies them as weft's. It is "weft" in ASCII. The kernel sets it when it creates the link, so
// no link is ever without it. The groups of other instances have the same first byte.
const Group uint32 = 0x77656674

// Instance separates the kernel objects of several weft instances on one host. All use the same bits in the packet
// mark: each table acts only on its own sets, and one instance may drop a packet that another allows.
type Instance struct {
	Name  string
	Group uint32 // the link group of the instance's links
	Table string // the name of the nftables table in each family; also the comment of rules in other programs' chains
}

// instanceName allows no character that nft or iptables would have to quote.
var instanceName = lazyregexp.New(`^[a-z][a-z0-9_]{0,14}$`)

// CheckInstance returns an error if the name is invalid.
func CheckInstance(name string) error {
	if instanceName().MatchString(name) {
		return nil
	}
	return fmt.Errorf("%q is not a name for an instance; use up to 15 letters a-z, digits and _, a letter first", name[:min(len(name), 32)])
}

// EncryptedLinkPrefix starts the names of the WireGuard devices and XFRM interfaces of all instances, and of no other link.
const EncryptedLinkPrefix = "wfw"

// WireGuardLink returns the name of the instance's WireGuard device.
func (i Instance) WireGuardLink() string { return fmt.Sprintf("%s%08x", EncryptedLinkPrefix, i.Group) }

// IPsec returns the name of the instance's XFRM interface.
func (i Instance) IPsec() string { return fmt.Sprintf("%si%08x", EncryptedLinkPrefix, i.Group) }

// InstanceOf returns the instance with a name.
func InstanceOf(name string) (Instance, error) {
	if name == "" || name == DefaultInstance {
		return Instance{DefaultInstance, Group, TableName}, nil
	}
	if err := CheckInstance(name); err != nil {
		return Instance{}, err
	}
	table := TableName + "_" + name
	return Instance{name, GroupOfTable(table), table}, nil
}

// GroupOfTable returns the link group of the instance that owns an nftables table.
func GroupOfTable(table string) uint32 {
	name, named := strings.CutPrefix(table, TableName+"_")
	if !named {
		return Group
	}
	h := fnv.New32a()
	_, _ = h.Write([]byte(name)) // writing to a hash never fails
	group := Group&^0xffffff | h.Sum32()&0xffffff
	if group == Group {
		group++
	}
	return group
}
