package ruleset

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/internal/datapath"
)

// verdictBytes is the length of the code of a verdict.
const verdictBytes = 4

// decides reports whether the elements lead to verdicts.
func (d Set) decides() bool { return slices.Contains(d.data, fieldDeny) }

// verdict returns that of an element. None leads to a chain: the kernel would look at all elements of the table again
// with each new one.
func (d Set) verdict(deny bool) *expr.Verdict {
	switch {
	case !deny:
		return &expr.Verdict{Kind: expr.VerdictContinue} // with the rule, see judge
	case d.Set == datapath.SetFrameInto || d.Set == datapath.SetFrameOutOf:
		return &expr.Verdict{Kind: expr.VerdictReturn}
	}
	return &expr.Verdict{Kind: expr.VerdictDrop}
}

// denies reads the verdict of an element, as google/nftables returns it: an attribute with the code.
func denies(raw []byte) bool { return !bytes.HasSuffix(raw, []byte{0xff, 0xff, 0xff, 0xff}) }

func packDeny(deny bool) []byte {
	n := uint32(0)
	if deny {
		n = 1
	}
	return binary.BigEndian.AppendUint32(nil, n)
}
