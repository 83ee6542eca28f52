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
func hasTag(tag uint32) []expr.Any { return compareTag(expr.CmpOpEq, tag) }

func lacksTag(tag uint32) []expr.Any { return compareTag(expr.CmpOpNeq, tag) }

func compareTag(op expr.CmpOp, tag uint32) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: firstRegister},
		&expr.Bitwise{SourceRegister: firstRegister, DestRegister: firstRegister, Len: 4,
			Mask: binaryutil.NativeEndian.PutUint32(datapath.TagMask), Xor: make([]byte, 4)},
		&expr.Cmp{Op: op, Register: firstRegister, Data: binaryutil.NativeEndian.PutUint32(tag)},
	}
}
