package nft

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"

	"github.com/weftnet/weft/internal/datapath"
)

// acceptRule is a rule in iptables' FORWARD that accepts the packets that weft's forward chain marked. Accepting them
// there is not enough, because a packet passes only if no chain of any table drops it.
type acceptRule struct {
	// comment names the instance. Each has its own rules, because each removes its own.
	comment string
	// established limits the rule to established connections. The rule tests the state itself: a second bit in the
	// mark would match the marks of other programs, such as Mullvad's 0x6d6f6c65.
	established bool
	// onLink makes the rule match datapath.OnLinkTag instead of datapath.AcceptMark.
	onLink bool
}

// mark returns what the rule matches in a packet's mark.
func (r acceptRule) mark() (value, mask uint32) {
	if r.onLink {
		return datapath.OnLinkTag, datapath.TagMask
	}
	return datapath.AcceptMark, datapath.AcceptMark
}

// args returns the rule as arguments of iptables.
func (r acceptRule) args() []string {
	value, mask := r.mark()
	mark := []string{"-m", "mark", "--mark", fmt.Sprintf("%#x/%#x", value, mask)}
	return append(mark, r.argsWithoutMark()...)
}

// argsWithoutMark returns the arguments that follow the mark match. They are all that a damaged rule has.
func (r acceptRule) argsWithoutMark() []string {
	var args []string
	if r.established {
		args = []string{"-m", "conntrack", "--ctstate", "ESTABLISHED"}
	}
	return append(args, "-m", "comment", "--comment", r.comment, "-j", "ACCEPT")
}

// xtExprs returns the rule as weft writes it, with the xt matches that every version of iptables-nft reads. The comment
// goes into the rule's user data: nft 1.1.3 omits the match of xt_comment, and 1.1.7 cannot load what it prints for it.
func (r acceptRule) xtExprs() []expr.Any { return r.exprs(xtMark(r.mark()), xtEstablished()) }

// restoredExprs returns the forms that the rule has after a saved firewall was loaded.
func (r acceptRule) restoredExprs() [][]expr.Any {
	return [][]expr.Any{
		r.exprs(nativeMark(r.mark()), xtEstablished()), // by iptables-restore 1.8.9 and later
		r.nftExprs(),
	}
}

// nftExprs returns the rule as nft loads it.
func (r acceptRule) nftExprs() []expr.Any { return r.exprs(nativeMark(r.mark()), nativeEstablished()) }

// exprsWithoutMark returns the expressions that follow the mark match.
func (r acceptRule) exprsWithoutMark() []expr.Any { return r.exprs(nil, xtEstablished()) }

// exprs returns the rule with these encodings of its matches.
func (r acceptRule) exprs(mark, established []expr.Any) []expr.Any {
	if !r.established {
		established = nil
	}
	return slices.Concat(mark, established, []expr.Any{&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictAccept}})
}

func xtMark(value, mask uint32) []expr.Any {
	var info xt.Unknown // struct xt_mark_mtinfo1
	info = binary.NativeEndian.AppendUint32(info, value)
	info = binary.NativeEndian.AppendUint32(info, mask)
	info = append(info, make([]byte, 8)...) // no inversion, and padding
	return []expr.Any{&expr.Match{Name: "mark", Rev: 1, Info: &info}}
}

// nativeMark returns the mark match that iptables 1.8.7 silently omits when it lists or saves a rule.
func nativeMark(value, mask uint32) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: binary.NativeEndian.AppendUint32(nil, mask), Xor: make([]byte, 4)},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binary.NativeEndian.AppendUint32(nil, value)},
	}
}

func xtEstablished() []expr.Any {
	var info xt.ConntrackMtinfo3
	info.MatchFlags = uint16(xt.ConntrackState)
	info.StateMask = uint16(expr.CtStateBitESTABLISHED)
	return []expr.Any{&expr.Match{Name: "conntrack", Rev: 3, Info: &info}}
}

// nativeEstablished returns nft's "ct state established". iptables can change a chain that has it, but not list it.
func nativeEstablished() []expr.Any {
	bit := binary.NativeEndian.AppendUint32(nil, expr.CtStateBitESTABLISHED)
	return []expr.Any{
		&expr.Ct{Key: expr.CtKeySTATE, Register: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: bit, Xor: make([]byte, 4)},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: make([]byte, 4)},
	}
}
