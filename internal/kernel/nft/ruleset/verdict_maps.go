package ruleset

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// verdictMaps has the verdict maps of policies. Each exists for each of datapath.PortBlocks, and for all packets. The first
// map that has the packet's key decides.
var verdictMaps = []datapath.Set{datapath.SetInto, datapath.SetOutOf, datapath.SetFrameInto, datapath.SetFrameOutOf}

// wholeProtocol is the block of all ports. Its key has no port, which a packet may lack.
const wholeProtocol = math.MaxUint16

func verdictMapSets(set datapath.Set, v6 bool, container field) (defs []Set) {
	leadsTo := []field{fieldDeny}
	for _, block := range datapath.PortBlocks {
		key := []field{fieldClass, container, fieldProto}
		if block != wholeProtocol {
			key = append(key, fieldPort)
		}
		defs = append(defs, Set{Set: set, v6: v6, block: block, Key: key, data: leadsTo})
	}
	return append(defs, Set{Set: set, v6: v6, any: true, Key: []field{fieldClass, container}, data: leadsTo})
}

// blockSuffix returns what a verdict map has in its name for its block of ports.
func blockSuffix(block uint16) string {
	switch block {
	case 0:
		return ""
	case wholeProtocol:
		return "_protocol"
	default:
		return fmt.Sprintf("_%d_ports", block+1)
	}
}

// policyVerdicts returns the rules that look up the verdict for a container and the peer's class, which the priority
// holds. serverPort is the packet's field with the server's port, and name completes the names of sets. Allowed packets
// go to the chain allowed.
func policyVerdicts(chain string, rules datapath.Set, name func(string) string, ip []expr.Any, container, serverPort source, allowed string) []Rule {
	set := func(block uint16) string { return name(string(rules) + blockSuffix(block)) }
	key := []source{peerClass, container, l4proto, serverPort}
	portRegister := firstRegister + peerClass.regs + container.regs + l4proto.regs
	rs := []Rule{in(chain, ip, verdictFrom(set(0), key...), goTo(allowed))}
	for _, block := range datapath.PortBlocks[1 : len(datapath.PortBlocks)-1] {
		firstOfBlock := &expr.Bitwise{SourceRegister: portRegister, DestRegister: portRegister, Len: 2, Mask: port(^block), Xor: make([]byte, 2)}
		// A range of ports is divided into aligned blocks.
		rs = append(rs, in(chain, ip, concat(key...), []expr.Any{firstOfBlock}, verdictFrom(set(block)), goTo(allowed)))
	}
	return append(rs,
		in(chain, ip, verdictFrom(set(wholeProtocol), peerClass, container, l4proto), goTo(allowed)),
		in(chain, ip, verdictFrom(name(string(rules)+"_any"), peerClass, container), goTo(allowed)))
}

// verdictFrom applies the verdict that the map has for the key. It does not match if there is none. On "continue", the
// rest of the rule runs.
func verdictFrom(set string, key ...source) []expr.Any {
	return append(concat(key...), &expr.Lookup{SourceRegister: firstRegister, DestRegister: unix.NFT_REG_VERDICT, IsDestRegSet: true, SetName: set})
}

// verdictBytes is the length of the code of a verdict.
const verdictBytes = 4

// isVerdictMap reports whether the set maps its keys to verdicts.
func (d Set) isVerdictMap() bool { return slices.Contains(d.data, fieldDeny) }

// verdict returns the verdict of an element. No verdict jumps to a chain: the kernel would then check all elements of
// the table again for each new one.
//
// Upstream: Linux 6.1.195, 7.2.13: net/netfilter/nf_tables_api.c, nft_add_set_elem.
func (d Set) verdict(deny bool) *expr.Verdict {
	switch {
	case !deny:
		return &expr.Verdict{Kind: expr.VerdictContinue} // "continue" runs the rest of the rule; see policyVerdicts
	case d.Set == datapath.SetFrameInto || d.Set == datapath.SetFrameOutOf:
		return &expr.Verdict{Kind: expr.VerdictReturn}
	}
	return &expr.Verdict{Kind: expr.VerdictDrop}
}

// denies reports whether an element's verdict is other than "continue". raw is the netlink attribute with the code, as
// google/nftables returns it.
func denies(raw []byte) bool { return !bytes.HasSuffix(raw, []byte{0xff, 0xff, 0xff, 0xff}) }

func packDeny(deny bool) []byte {
	n := uint32(0)
	if deny {
		n = 1
	}
	return binary.BigEndian.AppendUint32(nil, n)
}
