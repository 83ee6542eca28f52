package ruleset

import (
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/internal/datapath"
)

// setTag replaces the tag in the packet's mark. 0 removes it.
func setTag(tag uint32) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: firstRegister},
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 4,
			Mask: binaryutil.NativeEndian.PutUint32(^uint32(datapath.TagMask)), Xor: binaryutil.NativeEndian.PutUint32(tag)},
		&expr.Meta{Key: expr.MetaKeyMARK, Register: firstRegister, SourceRegister: true},
	}
}

// hasTag matches packets with a tag. 0 matches those in whose mark no program uses these bits.
func hasTag(tag uint32) []expr.Any { return compareMark(datapath.TagMask, expr.CmpOpEq, tag) }

func lacksTag(tag uint32) []expr.Any { return compareMark(datapath.TagMask, expr.CmpOpNeq, tag) }

// hasMarkBelowTag matches packets whose mark has bits that weft never sets.
func hasMarkBelowTag() []expr.Any {
	return compareMark(^uint32(datapath.TagMask|datapath.AcceptMark), expr.CmpOpNeq, 0)
}

func compareMark(mask uint32, op expr.CmpOp, value uint32) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: firstRegister},
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 4,
			Mask: binaryutil.NativeEndian.PutUint32(mask), Xor: make([]byte, 4)},
		&expr.Cmp{Op: op, Register: firstRegister, Data: binaryutil.NativeEndian.PutUint32(value)},
	}
}
