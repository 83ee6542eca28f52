package nft

import (
	"encoding/binary"
	"fmt"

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
}

// args returns the rule as arguments of iptables.
func (r acceptRule) args() []string {
	mark := []string{"-m", "mark", "--mark", fmt.Sprintf("%#x/%#x", datapath.AcceptMark, datapath.AcceptMark)}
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

// xtExprs returns the rule with the match of xt_mark, which every version of iptables-nft reads.
func (r acceptRule) xtExprs() []expr.Any {
	var info xt.Unknown                                                // struct xt_mark_mtinfo1
	info = binary.NativeEndian.AppendUint32(info, datapath.AcceptMark) // the value
	info = binary.NativeEndian.AppendUint32(info, datapath.AcceptMark) // the mask
	info = append(info, make([]byte, 8)...)                            // no inversion, and padding
	mark := []expr.Any{&expr.Match{Name: "mark", Rev: 1, Info: &info}}
	return append(mark, r.exprsWithoutMark()...)
}

// nativeExprs returns the rule as iptables-nft 1.8.9 and later write it. Version 1.8.7 silently omits this mark match
// when it lists or saves the rule.
func (r acceptRule) nativeExprs() []expr.Any {
	bit := binary.NativeEndian.AppendUint32(nil, datapath.AcceptMark)
	mark := []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: bit, Xor: make([]byte, 4)},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: bit},
	}
	return append(mark, r.exprsWithoutMark()...)
}

// exprsWithoutMark returns the expressions that follow the mark match.
func (r acceptRule) exprsWithoutMark() []expr.Any {
	var exprs []expr.Any
	if r.established {
		var info xt.ConntrackMtinfo3
		info.MatchFlags = uint16(xt.ConntrackState)
		info.StateMask = uint16(expr.CtStateBitESTABLISHED)
		exprs = append(exprs, &expr.Match{Name: "conntrack", Rev: 3, Info: &info})
	}
	comment := xt.Comment(r.comment)
	return append(exprs, &expr.Match{Name: "comment", Info: &comment}, &expr.Counter{}, &expr.Verdict{Kind: expr.VerdictAccept})
}
